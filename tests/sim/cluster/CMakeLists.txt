# SPDX-License-Identifier: Apache-2.0
drover_test(NAME cluster_sim LABEL sim PCH SERVER TIMEOUT 900 DEPS server-lite simulation jobspec
  SRCS
    checks.cpp
    checks_test.cpp
    clocks_test.cpp
    dependencies_test.cpp
    elections_test.cpp
    follower_workers_test.cpp
    gang_checks.cpp
    gangs_test.cpp
    gpu_quotas_test.cpp
    lost_servers_test.cpp
    queue_properties_test.cpp
    quota_sharing_test.cpp
    reservations_test.cpp
    restored_state_test.cpp
    restores_test.cpp
    simulation_test.cpp
)
drover_test_entry(NAME cluster_sim_long LABEL long COMMAND $<TARGET_FILE:cluster_sim_test> PROCESSORS 2 TIMEOUT 7200
  ENV DROVER_SIM_SEED=2 DROVER_SIM_SEEDS=2 DROVER_SIM_HOURS=72 DROVER_QUEUE_SEEDS=100)
