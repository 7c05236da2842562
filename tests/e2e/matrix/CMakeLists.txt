# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME matrix SLOW LABEL restart SCRIPT matrix_test.py ARGS --disturbances all_down_and_restart
  TIMEOUT 900)
drover_python_test(NAME matrix_long LABEL long SCRIPT matrix_test.py TIMEOUT 7200)
drover_python_test(NAME in_place_update LABEL e2e SCRIPT in_place_update_test.py)
