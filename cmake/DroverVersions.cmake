# SPDX-License-Identifier: Apache-2.0
# Checks the versions of the compiler, and of the libraries whose unstable interfaces drover uses, so that a mismatch is
# reported at configure time. Keep docs/reference/platforms.md in step.
function(drover_require_version name found minimum)
  if(found VERSION_LESS minimum)
    message(FATAL_ERROR "drover: found ${name} ${found}, expected ${minimum} or later (see docs/reference/platforms.md)")
  endif()
endfunction()

# A later version than `tested` (MAJOR.MINOR) may work, so it gets only a warning that names the interface at risk.
function(drover_check_library name found minimum tested interface)
  drover_require_version(${name} "${found}" ${minimum})
  string(REGEX MATCH "^[0-9]+\\.[0-9]+" series "${found}")
  if(series VERSION_GREATER tested)
    message(WARNING "drover: found ${name} ${found}, but the latest tested version is ${tested}. "
      "The build may fail where it uses ${interface} (see docs/reference/platforms.md).")
  endif()
endfunction()

block()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    drover_require_version(Clang ${CMAKE_CXX_COMPILER_VERSION} 22)
  elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    drover_require_version(GCC ${CMAKE_CXX_COMPILER_VERSION} 16)
  endif()

  find_file(DROVER_BOOST_VERSION_HEADER boost/version.hpp REQUIRED)
  file(STRINGS ${DROVER_BOOST_VERSION_HEADER} boost REGEX "^#define BOOST_LIB_VERSION ")
  string(REGEX REPLACE ".*\"([0-9]+)_([0-9]+).*" "\\1.\\2" boost "${boost}")
  drover_check_library(Boost "${boost}" 1.81 1.83 "Boost.Process v2's launchers")

  foreach(package grpc++ protobuf)
    execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --modversion ${package} OUTPUT_VARIABLE ${package}_version
      OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  endforeach()
  drover_check_library(gRPC "${grpc++_version}" 1.51 1.51 "grpc::experimental")
  drover_check_library(protobuf "${protobuf_version}" 3.21 3.21 "protobuf's reflection API")
endblock()
