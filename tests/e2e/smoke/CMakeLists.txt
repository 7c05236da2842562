# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME smoke_job LABEL smoke SCRIPT smoke_test.py ARGS Job)
drover_python_test(NAME smoke_crashes LABEL smoke SCRIPT smoke_test.py ARGS Crashes)
drover_python_test(NAME smoke_sdk LABEL smoke SCRIPT smoke_test.py ARGS Sdk TIMEOUT 600)
drover_python_test(NAME smoke_gpus LABEL smoke SCRIPT smoke_test.py ARGS Gpus)
drover_python_test(NAME smoke_failover LABEL smoke SCRIPT smoke_test.py ARGS Failover)
