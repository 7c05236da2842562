# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME telemetry_metrics SLOW LABEL e2e SCRIPT metrics_test.py TIMEOUT 600)
drover_python_test(NAME telemetry_traces LABEL e2e SCRIPT traces_test.py TIMEOUT 600)
drover_python_test(NAME telemetry_debug LABEL e2e SCRIPT debug_test.py TIMEOUT 600)
drover_python_test(NAME telemetry_sinks LABEL e2e SCRIPT sinks_test.py TIMEOUT 600)
