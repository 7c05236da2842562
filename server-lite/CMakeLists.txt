# SPDX-License-Identifier: Apache-2.0
find_package(ZLIB REQUIRED)
set(modules runtime log state serving runs fsm scheduler diagnosis telemetry replica broker membership keyring ca auth admission backup leader workers rpc endpoints)
set(libraries ${DROVER_ALLOWED_server-lite})
list(FILTER libraries EXCLUDE REGEX "^\\.")

# drover_server_module([LIBS ...] SRCS ...): the target drover_server_<folder>. It links what its row in
# cmake/modules.txt allows.
function(drover_server_module)
  cmake_path(GET CMAKE_CURRENT_SOURCE_DIR FILENAME name)
  set(pch FULL)
  if(name STREQUAL "state" OR "./state" IN_LIST DROVER_ALLOWED_server-lite/${name})
    set(pch SERVER)
  endif()
  drover_room(NAME server_${name} ROOM server-lite PCH ${pch} DEPS ${libraries} LIBS drover_proto_raft ${ARGN})
  foreach(module IN LISTS modules)
    if("./${module}" IN_LIST DROVER_ALLOWED_server-lite/${name})
      target_link_libraries(drover_server_${name} PUBLIC drover_server_${module})
    endif()
  endforeach()
endfunction()

foreach(module IN LISTS modules)
  add_subdirectory(${module})
endforeach()
add_subdirectory(legacy)

drover_room(NAME server-lite PCH SERVER SUBS server_endpoints
  SRCS
    core.cpp
    joinable_server.cpp
    removal_enforcer.cpp
    server.cpp
    unused_cluster.cpp
)

drover_test(NAME server_leader PCH SERVER DEPS server-lite simulation jobspec
  SRCS
    core_test.cpp
    endpoints/node/node_claim_test.cpp
    leader/bootstrapper_test.cpp
    leader/prefetch_watcher_test.cpp
    leader/rolling_restart_test.cpp
    leader/term_test.cpp
    leader/upgrade_watcher_test.cpp
    log/log_thread_test.cpp
    rpc/grpc_listener_test.cpp
    rpc/hold_test.cpp
    rpc/rpc_router_test.cpp
    runtime/suspend_detector_test.cpp
)
drover_test(NAME server_parts PCH SERVER DEPS server-lite replay simulation http_testing
  SRCS
    auth/login/claims_test.cpp
    auth/login/providers_test.cpp
    broker/batch_queue_test.cpp
    broker/eval_broker_test.cpp
    broker/plan_throttle_test.cpp
    broker/queue_guarantee_test.cpp
    broker/queue_quota_test.cpp
    endpoints/health/idle_gpus_test.cpp
    fsm/fsm_test.cpp
    fsm/ledger_test.cpp
    fsm/state_writer_test.cpp
    keyring/keyring_test.cpp
    log/peers_file_test.cpp
    log/raft_io/conformance_test.cpp
    log/raft_io/log_files_test.cpp
    log/raft_io/raft_log_test.cpp
    log/raft_io/raft_store_test.cpp
    membership/autopilot_test.cpp
    membership/gossip_io/gossip_test.cpp
    membership/known_servers_test.cpp
    membership/leader_fault_test.cpp
    rpc/connection_limiter_test.cpp
    rpc/page_test.cpp
    scheduler/hardware/device_match_test.cpp
    scheduler/hardware/device_model_test.cpp
    scheduler/place/feasible_test.cpp
    scheduler/hardware/fit_test.cpp
    scheduler/hardware/fragmentation_test.cpp
    scheduler/hardware/hardware_offer_test.cpp
    scheduler/reconcile/multiregion_test.cpp
    scheduler/hardware/node_cache_test.cpp
    scheduler/place/node_ranking_test.cpp
    diagnosis/unmet_test.cpp
    state/alloc_record_test.cpp
    state/table_test.cpp
    state/tables_test.cpp
)
drover_fuzz(NAME alloc_record PCH SERVER SRCS state/alloc_record_fuzz.cpp DEPS server-lite)
drover_fuzz(NAME server_input INPUT_KIB 8192 PCH SERVER SRCS input_fuzz.cpp DEPS server-lite SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/server_input)
drover_fuzz(NAME snapshot_archive PCH SERVER SRCS backup/archive_fuzz.cpp DEPS server-lite SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/snapshot_archive)
drover_test(NAME server_backup PCH SERVER DEPS server-lite simulation jobspec
  SRCS
    backup/archive_test.cpp
    backup/data_key_test.cpp
    backup/key_bundle_test.cpp
    backup/schedule_test.cpp
    backup/transfers_test.cpp
)
drover_test(NAME server_retries PCH SERVER DEPS server-lite simulation jobspec
  SRCS
    endpoints/write_result_test.cpp
)
drover_test(NAME server_legacy_runs PCH SERVER DEPS server-lite SRCS legacy/replay_test.cpp)
drover_test(NAME server_lookups PCH SERVER DEPS server-lite SRCS state/lookups_test.cpp)
drover_test(NAME server_handover PCH SERVER DEPS server-lite SRCS scheduler/reconcile/handover_test.cpp)
drover_test(NAME server_plugin_versions PCH SERVER DEPS server-lite SRCS endpoints/health/plugin_versions_test.cpp)
drover_test(NAME server_plugin_problems PCH SERVER DEPS server-lite SRCS endpoints/health/plugin_problems_test.cpp)
drover_test(NAME server_access PCH SERVER DEPS server-lite SRCS auth/token_resolver_test.cpp)
drover_test(NAME server_etcd PCH FULL DEPS server-lite http_testing
  SRCS
    log/etcd/etcd_faults_test.cpp
    log/etcd/etcd_log_test.cpp
)
drover_test(NAME server_replicas PCH SERVER DEPS server-lite simulation jobspec
  SRCS
    leader/peer_manager_test.cpp
    leader/replicas_test.cpp
)
drover_test(NAME server_admission PCH SERVER DEPS server-lite SRCS admission/run_settings_test.cpp endpoints/job/admission_test.cpp)
drover_test(NAME server_node_access PCH SERVER DEPS server-lite simulation jobspec
  SRCS
    endpoints/node/enrollment_test.cpp
    endpoints/node/node_admission_test.cpp
    fsm/apply_node_pools_test.cpp
    state/removals_test.cpp
)
drover_test(NAME server_tunnels PCH SERVER DEPS server-lite simulation jobspec SRCS endpoints/node/tunnel_test.cpp)
drover_test(NAME server_tls PCH SERVER DEPS server-lite simulation jobspec tls SRCS rpc/cluster_tls_test.cpp)
drover_test(NAME gossip PCH FULL DEPS server-lite SRCS membership/gossip/pool_test.cpp)
drover_test(NAME gossip_simulation LABEL sim PCH FULL DEPS server-lite SRCS membership/gossip/simulation_test.cpp)
drover_test(NAME scheduler_golden LABEL golden PCH SERVER DEPS server-lite
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp
    scheduler/golden_test.cpp
)
