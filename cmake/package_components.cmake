# SPDX-License-Identifier: Apache-2.0
# Selects the install components for CPack's current generator. "libraries" is last, because it inspects the others.
set(format debian)
if(CPACK_GENERATOR STREQUAL "RPM")
  set(format rpm)
endif()
list(GET CPACK_INSTALL_CMAKE_PROJECTS 0 build)
set(CPACK_INSTALL_CMAKE_PROJECTS "")
foreach(component Unspecified manuals system ${format} libraries)
  list(APPEND CPACK_INSTALL_CMAKE_PROJECTS ${build} drover ${component} /)
endforeach()
