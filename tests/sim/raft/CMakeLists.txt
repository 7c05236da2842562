# SPDX-License-Identifier: Apache-2.0
# Compiles the Raft core again: against base only, which keeps it pure, and optimized in every preset.
set(core ${PROJECT_SOURCE_DIR}/server-lite/log/raft)
add_library(drover_raft_sim STATIC cluster.cpp rollbacks.cpp server.cpp simulation.cpp
  ${core}/core.cpp ${core}/follow.cpp ${core}/lead.cpp ${core}/log.cpp ${core}/recover.cpp)
drover_for_tests(drover_raft_sim)
target_link_libraries(drover_raft_sim PUBLIC drover_flags drover_base)
target_compile_options(drover_raft_sim PRIVATE -O2)
drover_test(NAME raft_sim LABEL sim DEPS base raft_sim SRCS simulation_test.cpp)
drover_test(NAME raft_scenarios LABEL golden DEPS base raft_sim
  SRCS
    ${PROJECT_SOURCE_DIR}/tests/support/golden.cpp
    scenario_test.cpp
)
drover_python_test(NAME raft_etcd LABEL e2e SCRIPT etcd_test.py TIMEOUT 300)
drover_python_test(NAME raft_faults LABEL style SCRIPT faults.py TIMEOUT 60)
drover_python_test(NAME raft_mutants LABEL rebuilds SCRIPT faults.py PROCESSORS 2 TIMEOUT 600
  ARGS "a second vote in a term" "an outdated candidate is elected" "a delayed message truncates the log")
drover_python_test(NAME raft_mutants_all LABEL long SCRIPT faults.py ARGS all PROCESSORS 4 TIMEOUT 7200)
drover_test_entry(NAME raft_sim_long LABEL long COMMAND $<TARGET_FILE:raft_sim_test> ENV RAFT_SEED=1 RAFT_SEEDS=200000
  PROCESSORS 2 TIMEOUT 7200)
