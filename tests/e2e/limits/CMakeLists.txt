# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME limits_network LABEL e2e SCRIPT limits_test.py ARGS Network TIMEOUT 600)
drover_python_test(NAME limits_jobs SLOW LABEL e2e SCRIPT limits_test.py ARGS Jobs TIMEOUT 900 PROCESSORS 2)
