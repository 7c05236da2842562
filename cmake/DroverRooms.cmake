# SPDX-License-Identifier: Apache-2.0
# drover_room(), drover_plugin(), drover_fuzz(): how a room (a module) becomes targets. A DEPS entry that modules.txt
# does not allow is refused at configure time; tools/dependencies.py checks #includes.
if(PROJECT_IS_TOP_LEVEL)
  enable_testing()
endif()
include(GNUInstallDirs)
option(BUILD_TESTING "Whether a plain build makes the tests too; the target drover_tests always does" ON)

# Executables and libraries that only tests need.
function(drover_for_tests target)
  set_property(GLOBAL APPEND PROPERTY DROVER_TESTS ${target})
  if(NOT BUILD_TESTING)
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
endfunction()

# Reads each row of the dependency table into DROVER_ALLOWED_<module>.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/modules.txt)
file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/modules.txt rows REGEX "^[a-z]")
foreach(row IN LISTS rows)
  string(REGEX MATCHALL "[^: ]+" row "${row}")
  list(POP_FRONT row module)
  set(DROVER_ALLOWED_${module} ${row})
endforeach()

include(DroverOptimization)

# Asio and Beast compiled once; FULL rooms get Asio, those that speak HTTP name drover_beast in LIBS.
add_library(drover_asio STATIC EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/cmake/asio_impl.cpp)
target_link_libraries(drover_asio PUBLIC drover_flags_generated Threads::Threads)
add_library(drover_beast STATIC EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/cmake/beast_impl.cpp)
target_link_libraries(drover_beast PUBLIC drover_asio)

function(drover_check_arrows room deps)
  foreach(dep ${deps})
    if(NOT dep IN_LIST DROVER_ALLOWED_${room} AND NOT dep STREQUAL room)
      message(FATAL_ERROR "room ${room} may not use room ${dep}: see cmake/modules.txt")
    endif()
  endforeach()
endfunction()

# drover_room(NAME agent_host ROOM agent PCH STD|FULL|SERVER|NONE SRCS a.cpp b.cpp DEPS base model LIBS PkgConfig::SQLITE3)
# NAME is the target (drover_<NAME>); ROOM defaults to NAME with '_' kept and is looked up in the table.
# DEPS are rooms by their main target; SUBS are sibling targets of the same room.
function(drover_room)
  cmake_parse_arguments(A "" "NAME;ROOM;PCH" "SRCS;DEPS;SUBS;LIBS" ${ARGN})
  if(NOT A_ROOM)
    set(A_ROOM ${A_NAME})
  endif()
  if(NOT A_PCH)
    set(A_PCH STD)
  endif()
  drover_check_arrows(${A_ROOM} "${A_DEPS}")
  add_library(drover_${A_NAME} STATIC ${A_SRCS})
  target_link_libraries(drover_${A_NAME} PUBLIC drover_flags ${A_LIBS})
  foreach(dep ${A_DEPS} ${A_SUBS})
    target_link_libraries(drover_${A_NAME} PUBLIC drover_${dep})
  endforeach()
  drover_use_pch(drover_${A_NAME} ${A_PCH} PUBLIC)
endfunction()

# drover_plugin(NAME drover-driver-exec ROOM drivers SRCS main.cpp exec_driver.cpp DEPS plugin-sdk): one plugin binary.
# Lands in build/<preset>/lib/drover/plugins, the layout of an installed tree. TEST_ONLY: in lib/drover/test-plugins
# and never installed.
function(drover_plugin)
  cmake_parse_arguments(A "TEST_ONLY" "NAME;ROOM;PCH" "SRCS;DEPS;LIBS" ${ARGN})
  if(NOT A_PCH)
    set(A_PCH STD)
  endif()
  drover_check_arrows(${A_ROOM} "${A_DEPS}")
  add_executable(${A_NAME} ${A_SRCS})
  target_link_libraries(${A_NAME} PRIVATE drover_flags ${A_LIBS})
  foreach(dep ${A_DEPS})
    target_link_libraries(${A_NAME} PRIVATE drover_${dep})
  endforeach()
  if(A_TEST_ONLY)
    drover_for_tests(${A_NAME})
  endif()
  drover_use_pch(${A_NAME} ${A_PCH} PRIVATE)
  if(A_TEST_ONLY)
    set_target_properties(${A_NAME} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/drover/test-plugins)
    return()
  endif()
  set_target_properties(${A_NAME} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/drover/plugins)
  install(TARGETS ${A_NAME} RUNTIME DESTINATION lib/drover/plugins)
  set_property(GLOBAL APPEND PROPERTY DROVER_PLUGINS ${A_NAME})
endfunction()

# drover_fuzz(NAME hcl_parse SRCS hcl_parse_fuzz.cpp DEPS hcl SEEDS dir): with the fuzz preset a program and a 10 s smoke
# run. The others only compile it with the tests, so that no change leaves it behind. A parser of network input
# gives its size limit as INPUT_KIB, and runs for five minutes on inputs up to just beyond that size.
function(drover_fuzz)
  if(NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()
  cmake_parse_arguments(A "" "NAME;PCH;INPUT_KIB" "SRCS;DEPS;LIBS;SEEDS" ${ARGN})
  if(NOT A_PCH)
    set(A_PCH STD)
  endif()
  if(DROVER_FUZZ)
    add_executable(${A_NAME}_fuzz ${A_SRCS})
    target_link_options(${A_NAME}_fuzz PRIVATE -fsanitize=fuzzer)
  else()
    add_library(${A_NAME}_fuzz OBJECT ${A_SRCS})
    drover_for_tests(${A_NAME}_fuzz)
  endif()
  target_link_libraries(${A_NAME}_fuzz PRIVATE drover_flags ${A_LIBS})
  foreach(dep ${A_DEPS})
    target_link_libraries(${A_NAME}_fuzz PRIVATE drover_${dep})
  endforeach()
  drover_use_pch(${A_NAME}_fuzz ${A_PCH} PRIVATE)
  if(NOT DROVER_FUZZ)
    return()
  endif()
  # New inputs go to the build folder; the seeds in git are only read.
  file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/fuzz-corpus/${A_NAME})
  set(limits -max_total_time=10 -timeout=10)
  if(A_INPUT_KIB)
    math(EXPR bytes "(${A_INPUT_KIB} + 1) * 1024")
    # This build is unoptimized and instrumented, so a large input can take minutes.
    set(limits -max_total_time=300 -timeout=1200 -max_len=${bytes} -entropic_scale_per_exec_time=1)
    target_link_libraries(${A_NAME}_fuzz PRIVATE growing_mutator)
  endif()
  drover_test_entry(NAME fuzz_${A_NAME} LABEL fuzz-smoke TIMEOUT 1800 COMMAND $<TARGET_FILE:${A_NAME}_fuzz>
    ARGS ${limits} -rss_limit_mb=4096 -artifact_prefix=${PROJECT_BINARY_DIR}/${A_NAME}-
         ${PROJECT_BINARY_DIR}/fuzz-corpus/${A_NAME} ${A_SEEDS})
  set_property(GLOBAL APPEND PROPERTY DROVER_FUZZ_TARGETS ${A_NAME}_fuzz)
endfunction()
