# SPDX-License-Identifier: Apache-2.0
drover_room(NAME model PCH FULL DEPS base crypto proto template SUBS base_containers base_regex LIBS re2
  SRCS
    canonicalize.cpp
    check_text.cpp
    connect.cpp
    container_checks.cpp
    cron.cpp
    csi.cpp
    dependencies.cpp
    device_model.cpp
    devices.cpp
    diff.cpp
    diff_annotate.cpp
    diff_schema.cpp
    endings.cpp
    expression_budget.cpp
    feature_level.cpp
    field_path.cpp
    field_sizes.cpp
    filter.cpp
    gang_lifecycle.cpp
    gangs.cpp
    image_tasks.cpp
    implied.cpp
    integration_env.cpp
    interruption.cpp
    inventory_jobs.cpp
    isolation.cpp
    job_compare.cpp
    json/decode.cpp
    json/encode.cpp
    json/plan.cpp
    json/reader.cpp
    json/text.cpp
    next_launch.cpp
    node_conditions.cpp
    own_fields.cpp
    partitions.cpp
    plugin_permissions.cpp
    readable.cpp
    resources.cpp
    run_schedule.cpp
    server_fields.cpp
    service_lookup.cpp
    shortages.cpp
    status.cpp
    template_restart.cpp
    time_zone.cpp
    validate.cpp
    validate_connect.cpp
    validate_gang.cpp
    validate_group.cpp
    validate_microvm.cpp
    validate_network.cpp
    validate_task.cpp
    volumes.cpp
    written_empty.cpp
)
drover_test(NAME model_json PCH FULL LABEL golden DEPS model
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/json_diff.cpp
    json/json_test.cpp
)
drover_test(NAME model PCH FULL LABEL golden DEPS model
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/json_diff.cpp
    connect_test.cpp
    container_checks_test.cpp
    cron_test.cpp
    devices_test.cpp
    endings_test.cpp
    expression_budget_test.cpp
    feature_level_test.cpp
    filter_test.cpp
    implied_test.cpp
    model_test.cpp
    own_fields_test.cpp
    readable_test.cpp
    run_schedule_test.cpp
    shortages_test.cpp
    validate_microvm_test.cpp
)
# The same library without protobuf's internals, as other protobuf versions build it (protobuf_version.h).
add_library(drover_model_reflection STATIC)
drover_for_tests(drover_model_reflection)
foreach(property SOURCES LINK_LIBRARIES INTERFACE_LINK_LIBRARIES)
  get_target_property(value drover_model ${property})
  set_property(TARGET drover_model_reflection PROPERTY ${property} ${value})
endforeach()
target_compile_definitions(drover_model_reflection PRIVATE DROVER_PROTOBUF_INTERNALS=0)
drover_use_pch(drover_model_reflection FULL PUBLIC)
drover_test(NAME model_reflection PCH FULL LABEL golden DEPS model_reflection
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/json_diff.cpp
    filter_test.cpp
    json/json_test.cpp
    model_test.cpp
    readable_test.cpp
)
drover_fuzz(NAME model_json INPUT_KIB 32768 PCH FULL SRCS json/json_fuzz.cpp DEPS model SEEDS ${CMAKE_SOURCE_DIR}/tests/golden/nomad/api)
drover_fuzz(NAME model_filter INPUT_KIB 64 PCH FULL SRCS filter_fuzz.cpp DEPS model)
drover_fuzz(NAME model_cron INPUT_KIB 256 PCH FULL SRCS cron_fuzz.cpp DEPS model)
