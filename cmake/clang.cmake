# SPDX-License-Identifier: Apache-2.0
# The presets' toolchain file: selects the system's default Clang if it is version 16 or later, and otherwise clang-16.
# -DCMAKE_CXX_COMPILER overrides the choice.
if(NOT CMAKE_CXX_COMPILER)
  execute_process(COMMAND clang++ -dumpversion OUTPUT_VARIABLE default_clang_version ERROR_QUIET)
  if(default_clang_version VERSION_GREATER_EQUAL 16)
    set(CMAKE_C_COMPILER clang CACHE STRING "C compiler")
    set(CMAKE_CXX_COMPILER clang++ CACHE STRING "C++ compiler")
  else()
    set(CMAKE_C_COMPILER clang-16 CACHE STRING "C compiler")
    set(CMAKE_CXX_COMPILER clang++-16 CACHE STRING "C++ compiler")
  endif()
endif()
