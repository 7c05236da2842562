# SPDX-License-Identifier: Apache-2.0
drover_room(NAME model PCH FULL
  SRCS canonicalize.cpp connect.cpp cron.cpp diff.cpp diff_annotate.cpp expression_budget.cpp
       implied.cpp job_compare.cpp next_launch.cpp readable.cpp resources.cpp server_fields.cpp status.cpp
       task_hours.cpp time_zone.cpp validate.cpp validate_connect.cpp validate_group.cpp validate_network.cpp validate_task.cpp volumes.cpp
       written_empty.cpp json/decode.cpp json/encode.cpp json/plan.cpp json/reader.cpp json/text.cpp field_path.cpp filter.cpp devices.cpp csi.cpp
       feature_level.cpp
  DEPS base proto template
  SUBS base_regex LIBS re2)
drover_test(NAME model_json PCH FULL LABEL golden
  SRCS json/json_test.cpp ${CMAKE_SOURCE_DIR}/tests/support/json_diff.cpp DEPS model)
drover_test(NAME model PCH FULL LABEL golden
  SRCS connect_test.cpp cron_test.cpp expression_budget_test.cpp
       feature_level_test.cpp filter_test.cpp implied_test.cpp model_test.cpp readable_test.cpp task_hours_test.cpp
       ${CMAKE_SOURCE_DIR}/tests/support/json_diff.cpp DEPS model)
drover_fuzz(NAME model_json PCH FULL SRCS json/json_fuzz.cpp DEPS model SEEDS ${CMAKE_SOURCE_DIR}/tests/golden/nomad/api)
drover_fuzz(NAME model_filter PCH FULL SRCS filter_fuzz.cpp DEPS model)
drover_fuzz(NAME model_cron PCH FULL SRCS cron_fuzz.cpp DEPS model)
