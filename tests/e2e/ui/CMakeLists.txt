# SPDX-License-Identifier: Apache-2.0
# The web UI in Chromium, on real agents.
drover_python_test(NAME ui_pages SLOW LABEL e2e SCRIPT pages_test.py TIMEOUT 900)
drover_python_test(NAME ui_attention SLOW LABEL e2e SCRIPT attention_test.py TIMEOUT 900)
drover_python_test(NAME ui_runs SLOW LABEL e2e SCRIPT runs_page_test.py TIMEOUT 600)
drover_python_test(NAME ui_tokens LABEL e2e SCRIPT tokens_test.py TIMEOUT 600)
drover_python_test(NAME ui_footprint SLOW LABEL e2e SCRIPT footprint_test.py TIMEOUT 900)
drover_python_test(NAME ui_editing LABEL e2e SCRIPT editing_test.py TIMEOUT 600)
drover_python_test(NAME ui_daily_tasks SLOW LABEL e2e SCRIPT daily_tasks_test.py TIMEOUT 900)
drover_python_test(NAME ui_waiting_tasks LABEL long SCRIPT waiting_tasks_test.py TIMEOUT 600)
# Its pure functions, in Node.js.
if(PROJECT_IS_TOP_LEVEL AND DROVER_NODE AND NOT DROVER_SANITIZE)
  drover_test_entry(NAME ui_logic COMMAND ${DROVER_NODE} ${CMAKE_CURRENT_SOURCE_DIR}/logic_test.mjs)
endif()
