// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/bootstrapper.h"

#include "base/clock.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {

// Creates the default namespace. Older drover versions stored no namespaces, so this also creates any that
// existing jobs or variables refer to.
void Bootstrapper::write_namespaces(const State& state) {
    const auto first = state.namespaces.get(model::kNamespaceDefault);
    if (first->create_index() != 0) return;
    std::set<std::string> names;
    state.jobs.each([&](std::string_view, const JobPtr& job) { names.insert(job->namespace_()); });
    state.variables.each([&](std::string_view, const RowPtr<Variables>& variable) {
        names.insert(variable->meta().namespace_());
    });
    cmd::Command command;
    auto& namespaces = *command.mutable_namespace_change()->mutable_namespaces();
    *namespaces.Add() = *first;
    for (const auto& name : names)
        if (!state.namespaces.get(name)) namespaces.Add()->set_name(name);
    term_.propose_with_retry(std::move(command), "write the initial namespaces",
                             [this] { write_namespaces(*replica_.store.snapshot()); });
}

void Bootstrapper::begin(const State& state) {
    write_namespaces(state);
    if (state.cluster_id.empty()) {
        cmd::Command command;
        command.set_cluster_id(replica_.runtime.new_uuid());
        term_.propose_quietly(std::move(command), "write the cluster ID");
    }
    if (state.autopilot().modify_index() == 0) {
        const auto& configured = replica_.options.config->autopilot();
        cmd::Command command;
        auto& out = *command.mutable_autopilot_set()->mutable_config();
        out.set_cleanup_dead_servers(configured.cleanup_dead_servers());
        out.set_last_contact_threshold(configured.last_contact_threshold());
        out.set_max_trailing_logs(static_cast<uint64_t>(configured.max_trailing_logs()));
        out.set_min_quorum(static_cast<uint64_t>(configured.min_quorum()));
        out.set_server_stabilization_time(configured.server_stabilization_time());
        out.set_enable_redundancy_zones(configured.enable_redundancy_zones());
        out.set_disable_upgrade_migration(configured.disable_upgrade_migration());
        out.set_enable_custom_upgrades(configured.enable_custom_upgrades());
        term_.propose_quietly(std::move(command), "write the autopilot configuration");
    }
    write_scheduler_config(state);
}

void Bootstrapper::write_scheduler_config(const State& state) {
    if (state.config().modify_index() != 0) return;
    const auto& wanted = replica_.config.default_scheduler_config();
    cmd::Command command;
    auto& out = *command.mutable_scheduler_config()->mutable_config();
    const std::string& algorithm = wanted.scheduler_algorithm();
    out.set_scheduler_algorithm(algorithm.empty() ? "binpack" : algorithm);
    out.set_memory_oversubscription_enabled(wanted.memory_oversubscription_enabled());
    out.set_reject_job_registration(wanted.reject_job_registration());
    out.set_pause_eval_broker(wanted.pause_eval_broker());
    const auto& preemption = wanted.preemption_config();
    auto& preempts = *out.mutable_preemption_config();
    preempts.set_system_scheduler_enabled(!preemption.has_system_scheduler_enabled() ||
                                          preemption.system_scheduler_enabled());
    preempts.set_sys_batch_scheduler_enabled(preemption.sysbatch_scheduler_enabled());
    preempts.set_batch_scheduler_enabled(preemption.batch_scheduler_enabled());
    preempts.set_service_scheduler_enabled(preemption.service_scheduler_enabled());
    out.set_node_limit_for_feasibility_checks(100);
    out.set_batch_queue_order(wanted.batch_queue_order());
    if (model::required_level(command).server > state::feature_level(state)) {
        // A new cluster raises its feature level shortly after the first election.
        term_.after(20 * kMillisecond, [this] { write_scheduler_config(*replica_.store.snapshot()); });
        return;
    }
    term_.propose_quietly(std::move(command), "write the default scheduler configuration");
}

}  // namespace drover::server
