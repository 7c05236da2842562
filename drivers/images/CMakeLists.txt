# SPDX-License-Identifier: Apache-2.0
# Image names and credentials, which the docker driver uses without the store.
drover_room(NAME drivers_registry ROOM drivers DEPS base plugin-sdk SUBS drivers_common
  SRCS
    image_ref.cpp
    registry_auth.cpp
)
drover_room(NAME drivers_images ROOM drivers DEPS base crypto SUBS drivers_registry LIBS PkgConfig::ARCHIVE
  SRCS
    catalog.cpp
    collector.cpp
    image.cpp
    import.cpp
    layer.cpp
    manifest.cpp
    pull.cpp
    skopeo.cpp
    store.cpp
    unpack_command.cpp
    work_lock.cpp
)
drover_fuzz(NAME image SRCS image_fuzz.cpp LIBS drover_drivers_images SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/image)
drover_fuzz(NAME image_ref DEPS base
  SRCS
    image_ref.cpp
    image_ref_fuzz.cpp
)
