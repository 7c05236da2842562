// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/registry.h"

#include "server-lite/endpoints/health/problem_metrics.h"
#include "server-lite/endpoints/health/server_reporter.h"
#include "server-lite/endpoints/job/run_environment.h"
#include "server-lite/endpoints/node/placement_proofs.h"
#include "server-lite/rpc/endpoints.h"

namespace drover::server {

// Each of these functions is defined in the *_endpoint.cpp file of its service.
void register_accounting_endpoints(Endpoints&);
void register_acl_endpoints(Endpoints&);
void register_admission_endpoints(Endpoints&);
void register_alloc_endpoints(Endpoints&, const PlacementProofs&);
void register_capabilities_endpoints(Endpoints&);
void register_children_endpoints(Endpoints&);
void register_cluster_endpoints(Endpoints&, const Membership&, ServerMetrics&, const DutyRef<Leader>&,
                                const ProblemMetrics&);
void register_csi_controller_endpoints(Endpoints&, const DutyRef<CsiCalls>&);
void register_csi_endpoints(Endpoints&);
void register_csi_node_endpoints(Endpoints&, const DutyRef<CsiCalls>&);
void register_deployment_endpoints(Endpoints&);
void register_dispatch_endpoints(Endpoints&);
void register_drain_plan_endpoints(Endpoints&);
void register_enrollment_endpoints(Endpoints&, const Keyring&, const Membership&, const DutyRef<CaManager>&,
                                   const DutyRef<MachineManager>&);
void register_eval_endpoints(Endpoints&, const DutyRef<Evaluations>&);
void register_event_endpoints(Endpoints&);
void register_federation_endpoints(Endpoints&, const Membership&);
ProblemMetrics register_health_endpoints(Endpoints&, ServerReporter&, const DutyRef<Leader>&);
void register_identity_endpoints(Endpoints&, const DutyRef<Signer>&);
void register_job_endpoints(Endpoints&, const DutyRef<Evaluations>&, const EnvironmentKeys&);
void register_job_list_endpoints(Endpoints&);
void register_job_status_endpoints(Endpoints&);
void register_job_version_endpoints(Endpoints&);
void register_keyring_endpoints(Endpoints&, Keyring&, const DutyRef<KeyRotator>&);
void register_login_endpoints(Endpoints&, Keyring&, IdentityProviders&, const DutyRef<KeyRotator>&,
                              const DutyRef<Signer>&);
void register_migration_endpoints(Endpoints&, const DutyRef<Heartbeats>&);
void register_namespace_endpoints(Endpoints&, const Membership&);
void register_node_endpoints(Endpoints&, const DutyRef<Heartbeats>&, const DutyRef<RestoreWatcher>&,
                             const PlacementProofs&);
void register_node_eval_endpoints(Endpoints&);
void register_prefetch_endpoints(Endpoints&);
void register_node_identity_endpoints(Endpoints&, const DutyRef<Signer>&);
void register_operator_endpoints(Endpoints&, const Membership&, const DutyRef<HealthMonitor>&,
                                 const DutyRef<UpgradeWatcher>&, ServerReporter&);
void register_pool_endpoints(Endpoints&);
void register_queue_endpoints(Endpoints&, const DutyRef<Evaluations>&);
void register_replication_endpoints(Endpoints&);
void register_restart_endpoints(Endpoints&, const DutyRef<RollingRestart>&);
void register_restore_endpoints(Endpoints&, const PlacementProofs&);
void register_run_endpoints(Endpoints&);
void register_scaling_endpoints(Endpoints&);
void register_search_endpoints(Endpoints&);
void register_service_endpoints(Endpoints&);
void register_snapshot_endpoints(Endpoints&, Keyring&, KeyExchange*, const DutyRef<Leader>&);
void register_tunnel_endpoints(Endpoints&);
void register_variable_endpoints(Endpoints&, Keyring&, const DutyRef<VariableLocks>&,
                                 const DutyRef<KeyRotator>&);
void register_volume_endpoints(Endpoints&);
void register_worker_endpoints(Endpoints&, WorkerPool&, const DutyRef<RemoteWorkers>&);

void register_endpoints(Endpoints& e, const EndpointDependencies& deps) {
    const auto duty = [&](auto member) { return duty_of(deps.leader, member); };
    const auto& proofs = e.own<PlacementProofs>(deps.keyring, e.resolver().enabled());
    register_accounting_endpoints(e);
    register_acl_endpoints(e);
    register_admission_endpoints(e);
    register_alloc_endpoints(e, proofs);
    register_capabilities_endpoints(e);
    register_children_endpoints(e);
    register_csi_controller_endpoints(e, duty(&Leader::csi_calls));
    register_csi_endpoints(e);
    register_csi_node_endpoints(e, duty(&Leader::csi_calls));
    register_deployment_endpoints(e);
    register_dispatch_endpoints(e);
    register_drain_plan_endpoints(e);
    register_enrollment_endpoints(e, deps.keyring, deps.membership, duty(&Leader::ca),
                                  duty(&Leader::machines));
    register_eval_endpoints(e, duty(&Leader::evaluations));
    register_event_endpoints(e);
    register_federation_endpoints(e, deps.membership);
    auto& reporter = e.own<ServerReporter>(e.replica(), deps.metrics);
    const auto problem_metrics = register_health_endpoints(e, reporter, deps.leader);
    register_cluster_endpoints(e, deps.membership, deps.metrics, deps.leader, problem_metrics);
    register_identity_endpoints(e, duty(&Leader::signer));
    register_job_endpoints(e, duty(&Leader::evaluations), {deps.keyring, duty(&Leader::keys)});
    register_job_list_endpoints(e);
    register_job_status_endpoints(e);
    register_job_version_endpoints(e);
    register_keyring_endpoints(e, deps.keyring, duty(&Leader::keys));
    register_login_endpoints(e, deps.keyring, deps.providers, duty(&Leader::keys), duty(&Leader::signer));
    register_migration_endpoints(e, duty(&Leader::heartbeats));
    register_namespace_endpoints(e, deps.membership);
    register_node_endpoints(e, duty(&Leader::heartbeats), duty(&Leader::restores), proofs);
    register_node_eval_endpoints(e);
    register_prefetch_endpoints(e);
    register_node_identity_endpoints(e, duty(&Leader::signer));
    register_operator_endpoints(e, deps.membership, duty(&Leader::health), duty(&Leader::upgrades), reporter);
    register_pool_endpoints(e);
    register_queue_endpoints(e, duty(&Leader::evaluations));
    register_replication_endpoints(e);
    register_restart_endpoints(e, duty(&Leader::restarts));
    register_restore_endpoints(e, proofs);
    register_run_endpoints(e);
    register_run_environment_endpoint(e, deps.keyring);
    register_scaling_endpoints(e);
    register_search_endpoints(e);
    register_service_endpoints(e);
    register_snapshot_endpoints(e, deps.keyring, deps.key_exchange, deps.leader);
    register_tunnel_endpoints(e);
    register_variable_endpoints(e, deps.keyring, duty(&Leader::locks), duty(&Leader::keys));
    register_volume_endpoints(e);
    register_worker_endpoints(e, deps.workers, duty(&Leader::workers));
}

}  // namespace drover::server
