# SPDX-License-Identifier: Apache-2.0
# For authors on Debian: drover-plugin-sdk.pc, for projects without CMake, and the package libdrover-plugin-sdk-dev:
# cmake --build --preset release --target sdk_package
get_target_property(grpc_link drover_grpc_static INTERFACE_LINK_LIBRARIES)
get_target_property(link_options drover_grpc_static INTERFACE_LINK_OPTIONS)
list(PREPEND grpc_link ${link_options} -Wl,--as-needed)
list(REMOVE_ITEM grpc_link Threads::Threads)
list(TRANSFORM grpc_link REPLACE "^([^-/].*)$" "-l\\1")
string(REPLACE ";" " " grpc_link "${grpc_link}")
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
set(CPACK_PACKAGE_DESCRIPTION \"Library, headers and find_package(DroverPluginSDK) for authors of plugins.\")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_PACKAGE_DEPENDS \"@depends@\")
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_CMAKE_PROJECTS \"@PROJECT_BINARY_DIR@;drover;plugin-sdk;/\")
set(CPACK_CMAKE_GENERATOR Ninja)
")
add_custom_target(sdk_package COMMAND ${CMAKE_CPACK_COMMAND} --config CPackSdk.cmake
  WORKING_DIRECTORY ${PROJECT_BINARY_DIR} DEPENDS drover_sdk_bundle VERBATIM)
