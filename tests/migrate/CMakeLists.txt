# SPDX-License-Identifier: Apache-2.0
# Moves from a real Nomad.
drover_python_test(NAME migrate_whole_cluster LABEL e2e SCRIPT whole_cluster_test.py TIMEOUT 900 PROCESSORS 2)
drover_python_test(NAME migrate_import_input LABEL e2e SCRIPT import_input_test.py TIMEOUT 300)
drover_python_test(NAME migrate_import_jobs LABEL e2e SCRIPT import_jobs_test.py TIMEOUT 300)
drover_python_test(NAME migrate_import_state LABEL e2e SCRIPT import_state_test.py TIMEOUT 300)
drover_python_test(NAME migrate_node_records LABEL e2e SCRIPT node_records_test.py TIMEOUT 600)
drover_python_test(NAME migrate_node_safety LABEL e2e SCRIPT node_safety_test.py TIMEOUT 600)
