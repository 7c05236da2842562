# SPDX-License-Identifier: Apache-2.0
# The presets' toolchain file: selects Clang, which builds drover much faster than GCC, with the C++ library of the g++ on
# PATH. It prefers the system's default Clang if that is version 22 or later. -DCMAKE_CXX_COMPILER overrides the choice.
if(NOT CMAKE_CXX_COMPILER)
  execute_process(COMMAND clang++ -dumpversion OUTPUT_VARIABLE default_clang_version ERROR_QUIET)
  if(default_clang_version VERSION_GREATER_EQUAL 22)
    set(CMAKE_C_COMPILER clang CACHE STRING "C compiler")
    set(CMAKE_CXX_COMPILER clang++ CACHE STRING "C++ compiler")
  else()
    set(CMAKE_C_COMPILER clang-22 CACHE STRING "C compiler")
    set(CMAKE_CXX_COMPILER clang++-22 CACHE STRING "C++ compiler")
  endif()
endif()

# By itself, Clang finds only a GCC that is installed in /usr.
if(CMAKE_CXX_COMPILER MATCHES "clang" AND NOT CMAKE_CXX_COMPILER_TARGET)
  execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(SET libgcc NORMALIZE "${libgcc}")
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  set(CMAKE_C_FLAGS_INIT --gcc-install-dir=${gcc_directory})
  set(CMAKE_CXX_FLAGS_INIT ${CMAKE_C_FLAGS_INIT})
endif()
