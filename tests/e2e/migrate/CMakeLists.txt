# SPDX-License-Identifier: Apache-2.0
# Moves from a real Nomad.
drover_python_test(NAME migrate_whole_cluster SLOW LABEL e2e SCRIPT whole_cluster_test.py TIMEOUT 900 PROCESSORS 2)
drover_python_test(NAME migrate_import_input LABEL e2e SCRIPT import_input_test.py TIMEOUT 300)
drover_python_test(NAME migrate_import_jobs LABEL e2e SCRIPT import_jobs_test.py TIMEOUT 300)
drover_python_test(NAME migrate_import_state SLOW LABEL e2e SCRIPT import_state_test.py TIMEOUT 300)
drover_python_test(NAME migrate_node_records SLOW LABEL e2e SCRIPT node_records_test.py TIMEOUT 600)
drover_python_test(NAME migrate_node_safety SLOW LABEL e2e SCRIPT node_safety_test.py TIMEOUT 600)
drover_python_test(NAME migrate_start_checks SLOW LABEL e2e SCRIPT start_checks_test.py TIMEOUT 600)

# The tutorial's driver stands for a third-party plugin.
drover_plugin(NAME drover-driver-script ROOM drivers SRCS ${PROJECT_SOURCE_DIR}/examples/plugins/script_driver.cpp
  DEPS plugin-sdk TEST_ONLY)
set_target_properties(drover-driver-script PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/plugins)
drover_python_test(NAME migrate_adopted_tasks SLOW LABEL e2e SCRIPT adopted_tasks_test.py TIMEOUT 600)
