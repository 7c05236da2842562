# SPDX-License-Identifier: Apache-2.0
if(NOT PROJECT_IS_TOP_LEVEL OR DROVER_SANITIZE)
  return()
endif()

add_executable(reference_facts reference_facts.cpp)
target_link_libraries(reference_facts PRIVATE drover_flags drover_acl drover_jobspec drover_model)
set_target_properties(reference_facts PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
drover_for_tests(reference_facts)
drover_use_pch(reference_facts FULL PRIVATE)

# The first python3 on PATH may not see the distribution's protobuf and jsonschema packages.
set(DROVER_SYSTEM_PYTHON /usr/bin/python3 CACHE FILEPATH "A Python with the protobuf and jsonschema packages")
drover_test_entry(NAME reference_pages LABEL golden
  COMMAND ${DROVER_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/reference_pages_test.py)
drover_test_entry(NAME openapi SLOW LABEL e2e TIMEOUT 600
  COMMAND ${DROVER_SYSTEM_PYTHON} ${PROJECT_SOURCE_DIR}/tests/e2e/openapi_test.py)
drover_test_entry(NAME round_trip LABEL e2e TIMEOUT 600
  COMMAND ${DROVER_SYSTEM_PYTHON} ${PROJECT_SOURCE_DIR}/tests/e2e/round_trip_test.py)
drover_python_test(NAME sdk_reference LABEL golden SCRIPT sdk_reference_test.py)
