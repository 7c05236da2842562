# SPDX-License-Identifier: Apache-2.0
drover_room(NAME jobspec PCH FULL DEPS base proto model hcl
  SRCS
    agent_config.cpp
    agent_config_check.cpp
    agent_config_plugins.cpp
    client_options.cpp
    config_locations.cpp
    decode.cpp
    environment.cpp
    free_form.cpp
    idle_keys.cpp
    job.cpp
    job_blocks.cpp
    protective_settings.cpp
    telemetry_config.cpp
    values.cpp
    variables.cpp
)
drover_test(NAME jobspec PCH FULL LABEL golden DEPS jobspec model hcl base
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp
    ${CMAKE_SOURCE_DIR}/tests/support/json_diff.cpp
    jobspec_test.cpp
)
drover_fuzz(NAME jobspec INPUT_KIB 16384 PCH FULL SRCS job_fuzz.cpp DEPS jobspec model hcl
  SEEDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_seeds ${CMAKE_SOURCE_DIR}/tests/golden/nomad/job_output)
drover_test(NAME agent_config PCH FULL LABEL golden DEPS jobspec model hcl base
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp
    agent_config_test.cpp
    protective_settings_test.cpp
)
drover_fuzz(NAME agent_config PCH FULL SRCS agent_config_fuzz.cpp DEPS jobspec model hcl base
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/agent_config)
