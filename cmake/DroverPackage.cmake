# SPDX-License-Identifier: Apache-2.0
# The Debian package, the RPM and the relocatable archive: cmake --build --preset release --target package rpm archive.
# tools/packaging/README.md explains how each library is shipped.
set(packaging ${CMAKE_SOURCE_DIR}/tools/packaging)
set(units ${packaging}/drover.service ${packaging}/drover-tasks.service)

# Programs find bundled libraries in PREFIX/lib/drover. DT_RPATH, unlike DT_RUNPATH, also covers indirect dependencies.
get_property(plugins GLOBAL PROPERTY DROVER_PLUGINS)
set_target_properties(drover PROPERTIES INSTALL_RPATH $ORIGIN/../lib/drover)
set_target_properties(drover-confined drover-probe PROPERTIES INSTALL_RPATH $ORIGIN/../../lib/drover)
set_target_properties(${plugins} PROPERTIES INSTALL_RPATH $ORIGIN/..)
set_target_properties(drover-purge PROPERTIES INSTALL_RPATH "$ORIGIN/drover-purge.libs;$ORIGIN/../../lib/drover")  # see debian/prerm
foreach(program drover drover-confined drover-probe drover-purge ${plugins})
  # Otherwise CMake pads the build tree's search path with empty entries, which mean the working directory.
  set_target_properties(${program} PROPERTIES BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH_USE_LINK_PATH ON)
  if(program MATCHES "^drover-(device-amd|probe)$" AND NOT DROVER_SANITIZE)
    # These load the host's ROCm libraries, which may need a newer C++ runtime than the bundled one.
    target_link_options(${program} PRIVATE -static-libstdc++ -static-libgcc -Wl,--enable-new-dtags)
    target_sources(${program} PRIVATE $<TARGET_OBJECTS:drover_glibc_compat>)
  else()
    target_link_options(${program} PRIVATE -Wl,--disable-new-dtags)
  endif()
endforeach()

# Every installation has these. The manual links to the examples.
install(FILES ${packaging}/agent.hcl ${units} ${packaging}/grafana-dashboard.json
  ${packaging}/prometheus-rules.yml DESTINATION share/drover)
install(FILES ${CMAKE_SOURCE_DIR}/LICENSE ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/CHANGELOG.md
  ${CMAKE_SOURCE_DIR}/CONTRIBUTING.md ${CMAKE_SOURCE_DIR}/SECURITY.md ${packaging}/doc/copyright
  DESTINATION share/doc/drover)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/docs ${CMAKE_SOURCE_DIR}/examples DESTINATION share/doc/drover)

# The plugin protocol, for plugins in other languages. They find it from the path of `drover`, also in a build tree.
install(DIRECTORY ${CMAKE_SOURCE_DIR}/proto/plugin DESTINATION share/drover/proto)
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/share/drover/proto)
file(CREATE_LINK ${CMAKE_SOURCE_DIR}/proto/plugin ${CMAKE_BINARY_DIR}/share/drover/proto/plugin SYMBOLIC)

install(CODE "set(DROVER_PROGRAM \"${CMAKE_CROSSCOMPILING_EMULATOR};${CMAKE_BINARY_DIR}/bin/drover\")
  set(DROVER_SOURCE \"${CMAKE_SOURCE_DIR}\")
  string(TIMESTAMP DROVER_DATE %Y-%m-%d UTC)
  include(\"${CMAKE_SOURCE_DIR}/cmake/install_manuals.cmake\")" COMPONENT manuals EXCLUDE_FROM_ALL)

get_target_property(static_libraries drover_grpc INTERFACE_LINK_LIBRARIES)
list(FILTER static_libraries INCLUDE REGEX "^/.*\\.a$")
find_library(DROVER_STATIC_LIBSTDCXX libstdc++.a PATHS ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES})
cmake_path(GET DROVER_STATIC_LIBSTDCXX PARENT_PATH gcc_directory)
add_library(drover-glibc-compat SHARED ${CMAKE_CURRENT_LIST_DIR}/glibc_compat.c)
add_dependencies(drover_product drover-glibc-compat)
install(TARGETS drover-glibc-compat LIBRARY DESTINATION lib/drover COMPONENT libraries EXCLUDE_FROM_ALL)
install(CODE "execute_process(COMMAND \"${packaging}/bundle_libraries.py\" drover \"${CMAKE_SYSROOT}/\"
  \"${CMAKE_LIBRARY_ARCHITECTURE}\" \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}\" ${static_libraries}
  --gcc \"${gcc_directory}\" --strip \"${CMAKE_STRIP}\" COMMAND_ERROR_IS_FATAL ANY)"
  COMPONENT libraries EXCLUDE_FROM_ALL)

# The archive's files belong to root, whoever builds it, because tar restores owners when root unpacks it.
set(archive drover-${PROJECT_VERSION}-linux-${CMAKE_SYSTEM_PROCESSOR})
set(staged ${CMAKE_BINARY_DIR}/${archive})
add_custom_target(archive
  COMMAND ${CMAKE_COMMAND} -E rm -rf ${staged}
  COMMAND ${CMAKE_COMMAND} --install . --prefix ${staged} --component Unspecified --strip > /dev/null
  COMMAND ${CMAKE_COMMAND} --install . --prefix ${staged} --component manuals > /dev/null
  COMMAND ${CMAKE_COMMAND} --install . --prefix ${staged} --component libraries --strip > /dev/null
  COMMAND tar --create --gzip --sort=name --owner=0 --group=0 --mode=go=rX --file ${archive}.tar.gz ${archive}
  COMMAND ${CMAKE_COMMAND} -E rm -rf ${staged}
  COMMENT "Creating ${archive}.tar.gz" VERBATIM)
add_dependencies(archive drover_product)

# Both packages have the component "system". The SDK has its own package (DroverSdkPackage.cmake).
install(FILES ${packaging}/sysctl.conf DESTINATION lib/sysctl.d RENAME 30-drover.conf COMPONENT system EXCLUDE_FROM_ALL)
install(DIRECTORY DESTINATION /etc/drover.d COMPONENT system EXCLUDE_FROM_ALL)
install(FILES ${packaging}/container.hcl DESTINATION share/drover COMPONENT system EXCLUDE_FROM_ALL)
install(FILES ${units} DESTINATION /lib/systemd/system COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${packaging}/doc/lintian-overrides DESTINATION share/lintian/overrides RENAME drover
  COMPONENT debian EXCLUDE_FROM_ALL)

set(CPACK_PROJECT_CONFIG_FILE ${CMAKE_CURRENT_LIST_DIR}/package_components.cmake)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_LIST_DIR}/package_dependencies.cmake)
set(CPACK_POST_BUILD_SCRIPTS ${CMAKE_CURRENT_LIST_DIR}/package_size.cmake)
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_CONTACT "The drover authors <drover@example.org>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Workload orchestrator with driver plugins, compatible with Nomad")
set(CPACK_PACKAGE_DESCRIPTION "drover runs workloads on machines: a server decides where the tasks of a job
run, and an agent on each machine starts them through driver plugins and keeps
them running, also while the agent itself is restarted or upgraded.

It reads Nomad's job files, and has its HTTP API and its command line.")
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
  OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "e2fsprogs, skopeo")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS
  "containernetworking-plugins, docker.io, git, default-jre-headless, pci.ids, qemu-system-x86, tini")
# External plugins may link the libraries that earlier versions depended on. `apt autoremove` keeps suggested packages.
string(APPEND CPACK_DEBIAN_PACKAGE_SUGGESTS ", libarchive13, libc-ares2, libcurl4, libisal2, libyaml-0-2")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
file(GLOB CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_SOURCE_DIR}/tools/packaging/debian/*)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_STRIP_FILES ON)
include(DroverRpm)
include(CPack)
