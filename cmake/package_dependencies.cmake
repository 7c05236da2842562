# SPDX-License-Identifier: Apache-2.0
# Sets the dependencies of the packages. CPack runs this after staging, so that the staged files decide the version of glibc.
execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/../tools/packaging/glibc_version.py print ${CPACK_TEMPORARY_DIRECTORY}
  OUTPUT_VARIABLE glibc OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "ca-certificates, iptables, libc6 (>= ${glibc}), passwd, runc | crun, tzdata")
set(CPACK_RPM_PACKAGE_REQUIRES "ca-certificates, findutils, glibc >= ${glibc}, iptables, (runc or crun), tzdata")
set(CPACK_RPM_PACKAGE_REQUIRES_POST "coreutils, shadow-utils")
