# SPDX-License-Identifier: Apache-2.0
drover_test(NAME cluster_sim_generated LABEL sim PCH SERVER TIMEOUT 900
  DEPS agent_alloc_machine server-lite simulation jobspec
  SRCS
    availability.cpp
    client.cpp
    cluster.cpp
    convergence.cpp
    deployments.cpp
    faulty_nodes.cpp
    faulty_nodes_test.cpp
    gang_peers.cpp
    generated_test.cpp
    generator.cpp
    gpu_checks.cpp
    gpu_view.cpp
    job_file.cpp
    ledger.cpp
    lost_servers.cpp
    maintenance.cpp
    observer.cpp
    runner.cpp
    scenario.cpp
    services_test.cpp
    teams.cpp
    user.cpp
)
target_compile_definitions(cluster_sim_generated_test PRIVATE
  DROVER_SIM_REGRESSIONS="${CMAKE_CURRENT_SOURCE_DIR}/regressions.txt")
drover_test_entry(NAME cluster_sim_new_seeds LABEL long COMMAND $<TARGET_FILE:cluster_sim_generated_test> TIMEOUT 7200
  ENV DROVER_SIM_MINUTES=60)
