# SPDX-License-Identifier: Apache-2.0
# Optimization levels and precompiled headers, which must have the level of the targets that use them.
#
# In a release build, each target has one of three profiles:
#   hot   -O2, for the libraries listed below and the benchmarks
#   cold  -Oz with Clang, which compiles much faster; the rest of the product
#   test  -O0, for targets that only tests need
# Add a library to the list if a benchmark in tests/bench/ loses more than 5% without it.
set(DROVER_HOT_LIBRARIES
  drover_api drover_base drover_model drover_ports drover_proto_core drover_proto_peer drover_proto_raft drover_replay
  drover_server_broker drover_server_fsm drover_server_leader drover_server_log drover_server_rpc drover_server_runtime
  drover_server_diagnosis drover_server_runs drover_server_scheduler drover_server_serving drover_server_state
  drover_simulation)
set(DROVER_HOT_TARGETS ${DROVER_HOT_LIBRARIES} cluster_clients cluster_sim_generated_test
  drover-bench-scheduler plugin_numbers server_bench trace_bench)

# Sets the optimization level of a target.
function(drover_apply_profile target profile)
  if(NOT CMAKE_BUILD_TYPE STREQUAL "Release")
    return()
  elseif(profile STREQUAL "test")
    target_compile_options(${target} PRIVATE -O0)
  elseif(profile STREQUAL "cold" AND CMAKE_CXX_COMPILER_ID MATCHES "Clang")
    target_compile_options(${target} PRIVATE -Oz -Wno-pass-failed)  # libstdc++ asks to unroll loops
  endif()
endfunction()

function(drover_profile_of target out)
  get_property(tests GLOBAL PROPERTY DROVER_TESTS)
  if(target IN_LIST tests AND NOT target IN_LIST DROVER_HOT_TARGETS)
    set(${out} test PARENT_SCOPE)
  elseif(target IN_LIST DROVER_HOT_TARGETS AND CMAKE_BUILD_TYPE STREQUAL "Release")
    set(${out} hot PARENT_SCOPE)
  else()
    set(${out} cold PARENT_SCOPE)
  endif()
endfunction()

# drover_precompile(TARGET HEADER): precompiles a pch_*.h of this directory. Clang instantiates the templates that the header
# uses only once. GCC would instantiate them again for every file, so it gets only the header's includes.
function(drover_precompile target header)
  set(path ${PROJECT_SOURCE_DIR}/cmake/${header})
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    target_precompile_headers(${target} PRIVATE ${path})
    return()
  endif()
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
  file(STRINGS ${path} lines REGEX "^#include ")
  foreach(line IN LISTS lines)
    if(line MATCHES "\"(pch_.*\\.h)\"")
      drover_precompile(${target} ${CMAKE_MATCH_1})
    elseif(line MATCHES "[<\"]([^>\"]+)[>\"]")
      target_precompile_headers(${target} PRIVATE <${CMAKE_MATCH_1}>)
    endif()
  endforeach()
endfunction()

# STD has the standard library; FULL adds Asio, protobuf and the model's messages; SERVER adds the server's state. PROTO is
# for generated code, which FULL depends on. Only the combinations in use are compiled.
foreach(header IN ITEMS pch_std pch_full pch_server pch_proto)
  foreach(profile IN ITEMS hot cold test)
    set(pch drover_${header}_${profile})
    add_library(${pch} STATIC EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/cmake/${header}.cpp)
    if(header STREQUAL "pch_proto")
      target_link_libraries(${pch} PUBLIC drover_flags_generated)
      target_compile_options(${pch} PRIVATE -w -g0)
    else()
      target_link_libraries(${pch} PUBLIC drover_flags)
    endif()
    if(header STREQUAL "pch_full")
      target_link_libraries(${pch} PUBLIC drover_proto_headers)
    elseif(header STREQUAL "pch_server")
      target_link_libraries(${pch} PUBLIC drover_proto_headers drover_proto_raft)
    endif()
    # GCC ignores a precompiled header that was compiled with other macros than the file that uses it.
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT header STREQUAL "pch_proto")
      target_link_libraries(${pch} PRIVATE fmt::fmt)
    endif()
    drover_apply_profile(${pch} ${profile})
    drover_precompile(${pch} ${header}.h)
    if(profile STREQUAL "test" AND PROJECT_IS_TOP_LEVEL)
      target_link_libraries(${pch} PRIVATE GTest::gtest)
      drover_precompile(${pch} pch_test.h)
    endif()
  endforeach()
endforeach()

# drover_use_pch(TARGET STD|FULL|SERVER|PROTO|NONE PUBLIC|PRIVATE): gives a target its precompiled header and its
# optimization level. Call drover_for_tests() first, if it applies.
function(drover_use_pch target kind)
  drover_profile_of(${target} profile)
  drover_apply_profile(${target} ${profile})
  if(kind MATCHES "^(FULL|SERVER)$")
    target_link_libraries(${target} ${ARGN} drover_proto_headers drover_proto drover_asio)
  endif()
  if(NOT kind STREQUAL "NONE")
    string(TOLOWER ${kind} header)
    target_precompile_headers(${target} REUSE_FROM drover_pch_${header}_${profile})
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND profile STREQUAL "test")  # the same macros, also without GoogleTest
      target_compile_options(${target} PRIVATE $<TARGET_PROPERTY:GTest::gtest,INTERFACE_COMPILE_OPTIONS>)
    endif()
  endif()
endfunction()
