# SPDX-License-Identifier: Apache-2.0
# Credentials, which the docker driver uses without the store.
drover_room(NAME drivers_registry ROOM drivers DEPS base plugin-sdk SUBS base_containers drivers_common
  SRCS
    registry_auth.cpp
)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(TOML REQUIRED tomlplusplus)  # only its headers are used
drover_room(NAME drivers_images ROOM drivers DEPS base crypto http SUBS drivers_registry
  LIBS PkgConfig::ARCHIVE PkgConfig::ISAL
  SRCS
    catalog.cpp
    challenge.cpp
    collector.cpp
    decompress.cpp
    derived.cpp
    downloads.cpp
    image.cpp
    import.cpp
    layer.cpp
    manifest.cpp
    pull.cpp
    registries_conf.cpp
    registry.cpp
    resolve.cpp
    retention.cpp
    signature_policy.cpp
    skopeo.cpp
    store.cpp
    unpack_command.cpp
    work_lock.cpp
)
# toml++ is slow to compile.
set_source_files_properties(registries_conf.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
drover_room(NAME sdk_images ROOM drivers DEPS base plugin-sdk SUBS drivers_images
  SRCS
    sdk_config.cpp
    sdk_store.cpp
)
drover_test(NAME sdk_images SRCS sdk_store_test.cpp LIBS Drover::Images)
drover_test(NAME image_formats SRCS formats_test.cpp LIBS drover_drivers_images)
drover_fuzz(NAME image INPUT_KIB 4096 SRCS image_fuzz.cpp LIBS drover_drivers_images SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/image)
