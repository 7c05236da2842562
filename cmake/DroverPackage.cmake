# SPDX-License-Identifier: Apache-2.0
# The Debian package: cmake --build --preset release --target package. What the programs are linked with is found by
# dpkg-shlibdeps; what they call is named here.
install(FILES ${CMAKE_SOURCE_DIR}/packaging/drover.service DESTINATION /lib/systemd/system
  COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/packaging/agent.hcl DESTINATION /etc/drover.d COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/packaging/doc/copyright DESTINATION share/doc/drover COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/packaging/doc/lintian-overrides DESTINATION share/lintian/overrides RENAME drover
  COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/packaging/prometheus-rules.yml ${CMAKE_SOURCE_DIR}/packaging/grafana-dashboard.json
  DESTINATION share/drover COMPONENT debian EXCLUDE_FROM_ALL)
install(CODE "set(DROVER_PROGRAM \"${CMAKE_BINARY_DIR}/bin/drover\")
  set(DROVER_SOURCE \"${CMAKE_SOURCE_DIR}\")
  string(TIMESTAMP DROVER_DATE %Y-%m-%d UTC)
  include(\"${CMAKE_SOURCE_DIR}/cmake/install_manuals.cmake\")" COMPONENT debian EXCLUDE_FROM_ALL)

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
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "containernetworking-plugins, iptables, runc, tzdata")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "docker.io, git, default-jre-headless, pci.ids, qemu-system-x86")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
file(GLOB CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_SOURCE_DIR}/packaging/debian/*)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_STRIP_FILES ON)
# Not the SDK: plugins' authors install that from the sources.
set(CPACK_INSTALL_CMAKE_PROJECTS
  "${CMAKE_BINARY_DIR};drover;Unspecified;/" "${CMAKE_BINARY_DIR};drover;debian;/")
include(CPack)
