# SPDX-License-Identifier: Apache-2.0
# The SDK's Debian package and relocatable archive, and their files other than libraries and headers:
# cmake --build --preset release --target sdk_package sdk_archive
set(sdk_docs share/doc/libdrover-plugin-sdk-dev)

# No path is shared with drover's own package, so that the two are installed and upgraded independently.
install(DIRECTORY ${PROJECT_SOURCE_DIR}/proto/plugin DESTINATION share/drover-plugin-sdk/proto COMPONENT plugin-sdk)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs ${PROJECT_SOURCE_DIR}/examples DESTINATION ${sdk_docs} COMPONENT plugin-sdk)
install(FILES ${PROJECT_SOURCE_DIR}/LICENSE DESTINATION ${sdk_docs} COMPONENT plugin-sdk)
install(FILES ${PROJECT_SOURCE_DIR}/tools/packaging/doc/sdk-copyright DESTINATION ${sdk_docs} RENAME copyright
  COMPONENT plugin-sdk)
install(CODE "execute_process(COMMAND \"${PROJECT_SOURCE_DIR}/tools/packaging/bundle_libraries.py\" sdk \"${CMAKE_SYSROOT}/\"
  \"${CMAKE_LIBRARY_ARCHITECTURE}\" \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}\"
  COMMAND_ERROR_IS_FATAL ANY)" COMPONENT plugin-sdk-notices EXCLUDE_FROM_ALL)

# For projects without CMake.
get_target_property(grpc_link drover_grpc_static INTERFACE_LINK_LIBRARIES)
get_target_property(link_options drover_grpc_static INTERFACE_LINK_OPTIONS)
list(PREPEND grpc_link ${link_options} -Wl,--as-needed)
list(REMOVE_ITEM grpc_link Threads::Threads)
list(TRANSFORM grpc_link REPLACE "^/.*/(libatomic\\.a)$" "-l:\\1")  # it is wherever the plugin's compiler is
list(TRANSFORM grpc_link REPLACE "^([^-/].*)$" "-l\\1")
string(REPLACE ";" " " grpc_link "${grpc_link}")
string(REPLACE "${CMAKE_SYSROOT}/" "/" grpc_link "${grpc_link}")
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/drover-plugin-sdk.pc @ONLY CONTENT
"prefix=\${pcfiledir}/../..
Name: drover-plugin-sdk
Description: Driver and device plugins for drover and Nomad, in C++20
Version: @PROJECT_VERSION@
Requires: fmt
Cflags: -I\${prefix}/include
Libs: \${prefix}/lib/libdrover_plugin_sdk.a @grpc_link@ -pthread
")
install(FILES ${PROJECT_BINARY_DIR}/drover-plugin-sdk.pc DESTINATION lib/pkgconfig COMPONENT plugin-sdk)

# The packages that a plugin's build needs are those that drover_missing() names.
set(depends ${DROVER_PLUGIN_NEEDS})
list(TRANSFORM depends REPLACE ".*>" "")
string(REPLACE ";" ", " depends "${depends}")
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/CPackSdk.cmake @ONLY CONTENT
"set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME libdrover-plugin-sdk-dev)
set(CPACK_PACKAGE_VERSION @PROJECT_VERSION@)
set(CPACK_PACKAGE_VENDOR drover)
set(CPACK_PACKAGE_FILE_NAME libdrover-plugin-sdk-dev)
set(CPACK_PACKAGE_CONTACT \"The drover authors\")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY \"Driver and device plugins for drover and Nomad, in C++20\")
set(CPACK_PACKAGE_DESCRIPTION \"Libraries, headers, protocol files and a test host for authors of plugins.\")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE @CPACK_DEBIAN_PACKAGE_ARCHITECTURE@)
set(CPACK_DEBIAN_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_PACKAGE_DEPENDS \"@depends@\")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS \"libarchive-dev, libcurl4, libisal-dev, libyaml-dev\")  # for the optional components
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_CMAKE_PROJECTS \"@PROJECT_BINARY_DIR@;drover;plugin-sdk;/\"
  \"@PROJECT_BINARY_DIR@;drover;plugin-sdk-notices;/\")
set(CPACK_CMAKE_GENERATOR Ninja)
")
# CPack creates directories with the umask.
add_custom_target(sdk_package COMMAND sh -c "umask 022 && '${CMAKE_CPACK_COMMAND}' --config CPackSdk.cmake"
  WORKING_DIRECTORY ${PROJECT_BINARY_DIR} DEPENDS drover_sdk_bundle VERBATIM)

# The name must not match drover-*.tar.gz, by which scripts find drover's own archive.
set(sdk_archive ${PROJECT_BINARY_DIR}/libdrover-plugin-sdk-${PROJECT_VERSION}-linux-${CMAKE_SYSTEM_PROCESSOR}.tar.gz)
add_custom_target(sdk_archive
  COMMAND ${CMAKE_COMMAND} -DBUILD=${PROJECT_BINARY_DIR} -DOUTPUT=${sdk_archive}
    -P ${CMAKE_CURRENT_LIST_DIR}/write_sdk_archive.cmake
  DEPENDS drover_sdk_bundle COMMENT "Creating ${sdk_archive}" VERBATIM)
