# SPDX-License-Identifier: Apache-2.0
# drover_missing(RESULT what>package ...): the Debian packages of what is not here, a header (with a '.') or a program.
# Used by our own build and, installed, by whoever links the plugin SDK.
function(drover_missing result)
  set(packages "")
  foreach(need ${ARGN})
    string(REPLACE ">" ";" need ${need})
    list(GET need 0 what)
    list(GET need 1 package)
    string(MAKE_C_IDENTIFIER "drover_has_${what}" found)
    if(what MATCHES "\\.")
      find_path(${found} ${what})
    else()
      find_program(${found} ${what})
    endif()
    mark_as_advanced(${found})
    if(NOT ${found})
      list(APPEND packages ${package})
      unset(${found} CACHE)
    endif()
  endforeach()
  string(REPLACE ";" " " packages "${packages}")
  set(${result} "${packages}" PARENT_SCOPE)
endfunction()

# What every plugin needs, however it comes by the SDK.
set(DROVER_PLUGIN_NEEDS pkg-config>pkg-config fmt/format.h>libfmt-dev tl/expected.hpp>libexpected-dev
    grpcpp/grpcpp.h>libgrpc++-dev google/protobuf/message.h>libprotobuf-dev)

# drover_check_cxx_library(RESULT): an error message if the compiler uses an older C++ library than GCC 16's.
function(drover_check_cxx_library result)
  try_compile(recent SOURCE_FROM_CONTENT version.cpp "#include <version>\nstatic_assert(_GLIBCXX_RELEASE >= 16);\nint main() {}"
    NO_CACHE)
  set(${result} "" PARENT_SCOPE)
  if(NOT recent)
    string(CONCAT message "${CMAKE_CXX_COMPILER} does not use the C++ library of GCC 16 or later. "
      "Select such a g++ with -DCMAKE_CXX_COMPILER in a new build directory, or give Clang "
      "--gcc-install-dir=DIRECTORY, with the directory of `g++ -print-libgcc-file-name`.")
    set(${result} "${message}" PARENT_SCOPE)
  endif()
endfunction()
