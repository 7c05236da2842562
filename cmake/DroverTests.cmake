# SPDX-License-Identifier: Apache-2.0
# ctest entries. Every entry runs under tests/launcher, and takes these options:
#   LABEL       selects its stage of ./run-tests (docs/internals/testing.md); unit by default
#   TIMEOUT     in seconds; 300 by default
#   PROCESSORS  how many of ctest's four slots it takes: 1 (default) if it mostly waits, 2 if it keeps a core busy
#   SLOW        leaves it out of CI; `./run-tests all` runs it
#   ENV, ARGS   additional environment variables and arguments
set(DROVER_PORTABLE_LABELS style unit golden sim smoke fuzz-smoke)  # these also run where the launcher cannot isolate them
set(DROVER_TEST_LABELS ${DROVER_PORTABLE_LABELS} e2e restart compiling rebuilds host host-long long)

# Agents of tests that run in a cloud must not ask its metadata service.
set(DROVER_NO_CLOUD AWS GCE AZURE DO)
list(TRANSFORM DROVER_NO_CLOUD APPEND "_ENV_URL=http://127.0.0.1:1")

# drover_test_entry(NAME raft_sim_long LABEL long COMMAND $<TARGET_FILE:raft_sim_test>): runs a command as a test.
function(drover_test_entry)
  # The last value of an option wins, so the defaults come first.
  cmake_parse_arguments(A "SLOW" "NAME;LABEL;TIMEOUT;PROCESSORS" "COMMAND;ARGS;ENV"
    LABEL unit TIMEOUT 300 PROCESSORS 1 ${ARGN})
  if(A_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "test ${A_NAME}: unknown arguments: ${A_UNPARSED_ARGUMENTS}")
  endif()
  if(NOT A_LABEL IN_LIST DROVER_TEST_LABELS)  # no stage would run it
    message(FATAL_ERROR "test ${A_NAME}: found the label ${A_LABEL}, expected one of ${DROVER_TEST_LABELS}")
  endif()
  get_property(names GLOBAL PROPERTY DROVER_TEST_NAMES)
  if(A_NAME IN_LIST names)  # ctest would apply the properties of one to both
    message(FATAL_ERROR "test ${A_NAME}: another test has this name")
  endif()
  set_property(GLOBAL APPEND PROPERTY DROVER_TEST_NAMES ${A_NAME})
  set(launcher ${PROJECT_SOURCE_DIR}/tests/launcher/launch.py --timeout ${A_TIMEOUT})
  if(NOT A_LABEL IN_LIST DROVER_PORTABLE_LABELS)
    list(APPEND launcher --needs-isolation)
  endif()
  if(NOT A_SLOW)
    list(APPEND A_LABEL quick)
  endif()
  add_test(NAME ${A_NAME} WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    COMMAND ${launcher} ${A_NAME} -- ${A_COMMAND} ${A_ARGS})
  set(environment DROVER_BUILD_DIR=${PROJECT_BINARY_DIR} DROVER_SOURCE_DIR=${PROJECT_SOURCE_DIR}
    PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 ${DROVER_NO_CLOUD} ${DROVER_SANITIZER_ENVIRONMENT} ${A_ENV})
  math(EXPR backstop "${A_TIMEOUT} + 60")  # the launcher's timeout comes first, since it cleans up
  # COST starts the tests with the longest timeouts first.
  set_tests_properties(${A_NAME} PROPERTIES LABELS "${A_LABEL}" TIMEOUT ${backstop} COST ${A_TIMEOUT}
    PROCESSORS ${A_PROCESSORS} SKIP_RETURN_CODE 77 ENVIRONMENT "${environment}")
endfunction()

# drover_test(NAME hcl_lexer SRCS lexer_test.cpp DEPS hcl PCH STD LIBS ...): a GoogleTest binary and its entry.
function(drover_test)
  if(NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()
  cmake_parse_arguments(A "" "NAME;LABEL;PCH;TIMEOUT;PROCESSORS" "SRCS;DEPS;LIBS;ARGS;ENV" LABEL unit PCH STD ${ARGN})
  add_executable(${A_NAME}_test ${A_SRCS})
  drover_for_tests(${A_NAME}_test)
  target_link_libraries(${A_NAME}_test PRIVATE drover_flags GTest::gtest GTest::gtest_main ${A_LIBS})
  foreach(dep ${A_DEPS})
    target_link_libraries(${A_NAME}_test PRIVATE drover_${dep})
  endforeach()
  drover_use_pch(${A_NAME}_test ${A_PCH} PRIVATE)
  set(options ${A_UNPARSED_ARGUMENTS})
  foreach(option NAME LABEL TIMEOUT PROCESSORS ARGS ENV)
    if(DEFINED A_${option})
      list(APPEND options ${option} ${A_${option}})
    endif()
  endforeach()
  drover_test_entry(${options} COMMAND $<TARGET_FILE:${A_NAME}_test>)
  if(A_LABEL MATCHES "^(unit|golden)$")
    set_property(GLOBAL APPEND PROPERTY DROVER_SANITIZED_TESTS ${A_NAME}_test)
  endif()
endfunction()

# drover_python_test(NAME survival LABEL restart SCRIPT survival_test.py): drives the built binaries from outside. The
# sanitizer presets leave it out.
function(drover_python_test)
  if(NOT PROJECT_IS_TOP_LEVEL OR DROVER_SANITIZE)
    return()
  endif()
  cmake_parse_arguments(A "" "SCRIPT" "" ${ARGN})
  drover_test_entry(${A_UNPARSED_ARGUMENTS} COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/${A_SCRIPT})
endfunction()
