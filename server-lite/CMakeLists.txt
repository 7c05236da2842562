# SPDX-License-Identifier: Apache-2.0
find_package(ZLIB REQUIRED)
drover_room(NAME gossip ROOM server-lite PCH FULL SRCS gossip/pool.cpp gossip/pool_tick.cpp
  DEPS base proto LIBS drover_proto_gossip)
drover_room(NAME etcd ROOM server-lite PCH FULL
  SRCS etcd/applied_index.cpp etcd/client.cpp etcd/etcd_log.cpp etcd/follow.cpp etcd/lead.cpp etcd/lease.cpp etcd/snapshot.cpp
    runtime/log_thread.cpp
  DEPS base proto LIBS drover_proto_etcd)
drover_room(NAME server-lite PCH FULL SUBS etcd gossip
  SRCS
    autopilot.cpp core.cpp server.cpp
    access/callers.cpp access/home.cpp access/judge.cpp access/onlooker.cpp
    backup/archive.cpp backup/data_key.cpp backup/key_bundle.cpp backup/offline.cpp backup/save_restore.cpp backup/schedule.cpp backup/transfers.cpp
    broker/batch_queue.cpp broker/blocked_evals.cpp broker/client_updates.cpp broker/eval_broker.cpp broker/plan_check.cpp
    fsm/apply.cpp fsm/apply_access.cpp fsm/apply_allocs.cpp fsm/apply_deployments.cpp fsm/apply_launches.cpp fsm/apply_login.cpp fsm/apply_namespaces.cpp fsm/apply_nodes.cpp fsm/apply_scaling.cpp fsm/apply_services.cpp fsm/apply_variables.cpp fsm/apply_volumes.cpp fsm/fsm.cpp fsm/snapshot.cpp fsm/state_writer.cpp
    keyring/key_keeper.cpp keyring/keyring.cpp keyring/seal.cpp keyring/signer.cpp
    keyring/keyring_config.cpp keyring/keystore_cipher.cpp keyring/token_renewer.cpp keyring/transit.cpp
    leader/deployment_watcher.cpp leader/drainer.cpp leader/effects.cpp leader/evaluations.cpp leader/founder.cpp
    leader/health.cpp leader/heartbeats.cpp leader/janitor.cpp leader/launcher.cpp leader/plan_applier.cpp leader/region_copy.cpp leader/restart_turns.cpp leader/term.cpp leader/variable_locks.cpp
    known_servers.cpp leader/region_rollouts.cpp leader/upgrade_watcher.cpp leader/workers.cpp
    login/claims.cpp login/oidc.cpp login/proof.cpp login/providers.cpp
    raft/core.cpp raft/follow.cpp raft/lead.cpp raft/log.cpp raft/recover.cpp
    raft_io/raft_addresses.cpp raft_io/raft_snapshots.cpp raft_io/store_watermark.cpp raft_io/watermark.cpp
    raft_io/network.cpp raft_io/raft_calls.cpp raft_io/raft_log.cpp raft_io/raft_store.cpp raft_io/replace_members.cpp raft_io/snapshot_file.cpp raft_io/wire.cpp
    rpc/access_endpoint.cpp rpc/alloc_endpoint.cpp rpc/cluster_endpoint.cpp rpc/connection_counts.cpp rpc/deployment_endpoint.cpp rpc/dispatch_endpoint.cpp rpc/door.cpp rpc/endpoints.cpp rpc/eval_endpoint.cpp rpc/event_endpoint.cpp
    rpc/grpc_listener.cpp rpc/page.cpp rpc/tcp_listener.cpp
    rpc/identity_endpoint.cpp rpc/job_admission.cpp rpc/job_endpoint.cpp rpc/keyring_endpoint.cpp rpc/login_endpoint.cpp rpc/namespace_admission.cpp rpc/namespace_endpoint.cpp rpc/node_endpoint.cpp rpc/operator_endpoint.cpp rpc/pool_endpoint.cpp rpc/replication_endpoint.cpp rpc/scaling_endpoint.cpp rpc/search_endpoint.cpp rpc/servers.cpp rpc/service_endpoint.cpp
    rpc/snapshot_endpoint.cpp rpc/variable_admission.cpp rpc/variable_endpoint.cpp
    rpc/driver_configs.cpp rpc/job_plan_endpoint.cpp rpc/job_version_endpoint.cpp rpc/volume_endpoint.cpp
    runtime/awake.cpp runtime/parallel.cpp runtime/system_runtime.cpp
    scheduler/alloc_names.cpp scheduler/assign.cpp scheduler/device_match.cpp scheduler/hardware_offer.cpp scheduler/feasible.cpp scheduler/fit.cpp scheduler/generic.cpp scheduler/place.cpp scheduler/place_explain.cpp scheduler/place_plan.cpp scheduler/quota_room.cpp scheduler/reconcile.cpp
    scheduler/reschedule.cpp scheduler/rollout.cpp scheduler/scheduler.cpp scheduler/shortage.cpp scheduler/system.cpp scheduler/unmet.cpp scheduler/version.cpp
    scheduler/disconnect.cpp scheduler/multiregion.cpp scheduler/place_rank.cpp scheduler/place_select.cpp scheduler/preempt.cpp
    scheduler/schedulers.cpp scheduler/spread.cpp scheduler/standings.cpp scheduler/volume_match.cpp scheduler/roster.cpp
    state/alloc_record.cpp state/canaries.cpp state/history.cpp state/job_health.cpp state/namespaces.cpp state/scores.cpp state/state.cpp state/state_store.cpp
    gossip_io/frame.cpp gossip_io/gossip.cpp gossip_io/joining.cpp gossip_io/keys.cpp gossip_io/stream.cpp
    etcd/open.cpp members.cpp open_log.cpp peers_file.cpp voters.cpp keyring/key_exchange.cpp
    scheduler/gang_ranks.cpp scheduler/hardware.cpp scheduler/locality.cpp
    joinable_server.cpp rpc/node_claim.cpp unused_cluster.cpp
    access/node_tokens.cpp rpc/node_admission.cpp rpc/node_identity_endpoint.cpp
    leader/journeys.cpp telemetry/journey.cpp telemetry/measures.cpp telemetry/trace_sender.cpp
    handover.cpp rpc/client_allocs.cpp rpc/job_status_endpoint.cpp rpc/node_eval_endpoint.cpp
    broker/rejections.cpp broker/turns.cpp fsm/apply_csi.cpp fsm/proposals.cpp leader/csi_attacher.cpp leader/csi_calls.cpp state/csi_plugins.cpp
    rpc/csi_controller_endpoint.cpp rpc/csi_endpoint.cpp rpc/csi_node_endpoint.cpp rpc/csi_ownership.cpp
  DEPS base proto model acl http jwt ports sqlite
  LIBS drover_proto_peer drover_proto_raft PkgConfig::SQLITE3 PkgConfig::OPENSSL PkgConfig::ARCHIVE ZLIB::ZLIB re2)
drover_room(NAME simulation ROOM server-lite PCH FULL
  SRCS runtime/simulated_runtime.cpp sim/machine.cpp sim/servers.cpp DEPS base proto model ports server-lite)

drover_test(NAME server SRCS core_test.cpp rpc/node_claim_test.cpp runtime/log_thread_test.cpp server_canaries_test.cpp server_deployments_test.cpp server_dispatch_test.cpp server_events_test.cpp server_identities_test.cpp server_job_health_test.cpp server_jobs_test.cpp server_namespaces_test.cpp server_nodes_test.cpp server_reads_test.cpp server_scaling_test.cpp server_services_test.cpp server_variables_test.cpp
  server_test.cpp leader/founder_test.cpp leader/term_test.cpp leader/upgrade_watcher_test.cpp runtime/awake_test.cpp rpc/grpc_listener_test.cpp rpc/door_test.cpp restart_turns_test.cpp DEPS server-lite simulation jobspec PCH FULL)
drover_test(NAME server_parts PCH FULL DEPS server-lite simulation
  SRCS autopilot_test.cpp broker/eval_broker_test.cpp fsm/fsm_test.cpp fsm/state_writer_test.cpp keyring/keyring_test.cpp login/claims_test.cpp peers_file_test.cpp raft_io/conformance_test.cpp raft_io/log_files_test.cpp raft_io/raft_log_test.cpp raft_io/raft_store_test.cpp rpc/connection_counts_test.cpp rpc/page_test.cpp
       scheduler/device_match_test.cpp scheduler/feasible_test.cpp scheduler/fit_test.cpp scheduler/multiregion_test.cpp scheduler/roster_test.cpp scheduler/standings_test.cpp scheduler/unmet_test.cpp state/alloc_record_test.cpp state/table_test.cpp state/tables_test.cpp
       broker/turns_test.cpp gossip_io/gossip_test.cpp known_servers_test.cpp scheduler/hardware_offer_test.cpp)
drover_fuzz(NAME alloc_record PCH FULL SRCS state/alloc_record_fuzz.cpp DEPS server-lite)
drover_fuzz(NAME server_input PCH FULL SRCS input_fuzz.cpp DEPS server-lite SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/server_input)
drover_fuzz(NAME snapshot_archive PCH FULL SRCS backup/archive_fuzz.cpp DEPS server-lite SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/snapshot_archive)
drover_test(NAME server_backup PCH FULL DEPS server-lite simulation jobspec
  SRCS backup/archive_test.cpp backup/data_key_test.cpp backup/key_bundle_test.cpp backup/schedule_test.cpp backup/transfers_test.cpp)
drover_test(NAME server_handover PCH FULL DEPS server-lite SRCS handover_test.cpp)
drover_test(NAME server_access PCH FULL DEPS server-lite SRCS access/callers_test.cpp)
drover_test(NAME server_etcd PCH FULL DEPS server-lite http_testing SRCS etcd/etcd_faults_test.cpp etcd/etcd_log_test.cpp)
drover_test(NAME server_replicas PCH FULL DEPS server-lite simulation jobspec SRCS leader/replicas_test.cpp voters_test.cpp)
drover_test(NAME server_admission PCH FULL DEPS server-lite SRCS rpc/admission_test.cpp)
drover_test(NAME server_node_access PCH FULL DEPS server-lite simulation jobspec SRCS rpc/node_admission_test.cpp)
drover_test(NAME server_tls PCH FULL DEPS server-lite simulation jobspec tls SRCS rpc/cluster_tls_test.cpp)
drover_test(NAME gossip PCH FULL DEPS gossip SRCS gossip/pool_test.cpp)
drover_test(NAME gossip_simulation LABEL sim PCH FULL DEPS gossip SRCS gossip/simulation_test.cpp)
drover_test(NAME scheduler_golden LABEL golden PCH FULL DEPS server-lite 
  SRCS scheduler/golden_test.cpp ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp)
add_executable(server_bench EXCLUDE_FROM_ALL server_bench.cpp)
target_link_libraries(server_bench PRIVATE drover_simulation drover_jobspec PkgConfig::JEMALLOC)
drover_use_pch(server_bench FULL PRIVATE)
add_executable(drover-bench-scheduler EXCLUDE_FROM_ALL scheduler_bench.cpp)
target_link_libraries(drover-bench-scheduler PRIVATE drover_simulation drover_jobspec PkgConfig::JEMALLOC)
drover_use_pch(drover-bench-scheduler FULL PRIVATE)
add_executable(drover-bench-gpu-month EXCLUDE_FROM_ALL gpu_month_bench.cpp)
target_link_libraries(drover-bench-gpu-month PRIVATE drover_simulation drover_jobspec PkgConfig::JEMALLOC)
drover_use_pch(drover-bench-gpu-month FULL PRIVATE)
