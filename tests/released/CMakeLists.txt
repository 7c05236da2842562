# SPDX-License-Identifier: Apache-2.0
# Compatibility with the data, commands and SDK of released versions.
drover_python_test(NAME released LABEL compiling SCRIPT released_test.py TIMEOUT 600 PROCESSORS 2)
drover_python_test(NAME released_cluster LABEL e2e SCRIPT released_cluster_test.py TIMEOUT 600)
drover_python_test(NAME released_enrolled LABEL e2e SCRIPT released_enrolled_test.py TIMEOUT 600)
drover_python_test(NAME released_runs LABEL e2e SCRIPT released_runs_test.py TIMEOUT 600)
drover_python_test(NAME released_tasks LABEL e2e SCRIPT released_tasks_test.py TIMEOUT 300)
drover_python_test(NAME released_slurm LABEL e2e SCRIPT released_slurm_test.py TIMEOUT 600)
drover_python_test(NAME released_scheduling LABEL e2e SCRIPT released_scheduling_test.py TIMEOUT 600)
