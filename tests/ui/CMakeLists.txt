# SPDX-License-Identifier: Apache-2.0
# The web UI in Chromium, on real agents.
drover_python_test(NAME ui_pages LABEL e2e SCRIPT pages_test.py TIMEOUT 900)
drover_python_test(NAME ui_attention LABEL e2e SCRIPT attention_test.py TIMEOUT 900)
drover_python_test(NAME ui_tokens LABEL e2e SCRIPT tokens_test.py TIMEOUT 600)
drover_python_test(NAME ui_footprint LABEL e2e SCRIPT footprint_test.py TIMEOUT 900)
drover_python_test(NAME ui_editing LABEL e2e SCRIPT editing_test.py TIMEOUT 600)
drover_python_test(NAME ui_daily_tasks LABEL e2e SCRIPT daily_tasks_test.py TIMEOUT 900)
drover_python_test(NAME ui_waiting_tasks LABEL long SCRIPT waiting_tasks_test.py TIMEOUT 600)
