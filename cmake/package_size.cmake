# SPDX-License-Identifier: Apache-2.0
# Corrects the Debian package's Installed-Size, in which CPack counts each symbolic link as a copy of its target.
if(CPACK_GENERATOR STREQUAL "DEB")
  execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/../tools/packaging/set-installed-size ${CPACK_PACKAGE_FILES}
    COMMAND_ERROR_IS_FATAL ANY)
endif()
