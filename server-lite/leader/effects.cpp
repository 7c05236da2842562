// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/effects.h"

#include "model/status.h"
#include "model/volumes.h"
#include "server-lite/serving/service_replicas.h"

namespace drover::server {
namespace {

// Batch work may have been kept off a failed replica's capacity; see scheduler/kept_capacity.cpp.
void add_kept_capacity(const AllocRecord& failed, const State& state, Effects& out) {
    if (const auto previous = updated_predecessor(state, failed)) add_kept_capacity(*previous, state, out);
    out.nodes.emplace(failed.brief.node_id);
    if (const auto node = state.node(failed.brief.node_id)) out.freed_classes.insert(node->computed_class());
    if (const auto of = state.namespaces.get(failed.brief.ns); of && !of->quota().empty())
        out.freed_quotas.insert(of->quota());
}

void add_kept_capacity(const std::string& ns, const std::string& job_id, const State& state, Effects& out) {
    if (state.at_risk_replicas.empty()) return;
    for (const auto& failed : replicas_at_risk(state, job_key(ns, job_id)))
        add_kept_capacity(*failed, state, out);
}

void add_alloc(const AllocRecord* before, const AllocRecord* after, const State& state, Effects& out) {
    const auto& alloc = after ? after->brief : before->brief;
    if (after && !alloc.deployment_id.empty()) out.deployments.emplace(alloc.deployment_id);
    if (before && may_need_replacement(*before) && !(after && may_need_replacement(*after)))
        add_kept_capacity(*before, state, out);
    if (!after && !state.at_risk_replicas.empty() &&
        !replicas_at_risk(state, job_key(alloc.ns, alloc.job_id)).empty())
        add_kept_capacity(*before, state, out);  // it may have been the predecessor of one of them
    // A lower priority frees its resources for the jobs that can now preempt it.
    const bool demoted =
        before && after && before->job && after->job && after->job->priority() < before->job->priority();
    const bool freed = before && holds_resources(*before) && (demoted || !(after && holds_resources(*after)));
    // Count the node as changed for a new allocation too, because the node may have started draining since
    // the plan was made.
    if (!before || freed) out.nodes.emplace(alloc.node_id);
    const auto ceased = [&](bool (*is)(const AllocRecord&)) {
        return before && is(*before) && !(after && is(*after));
    };
    if (demoted || ceased(takes_quota) || ceased(is_stopping))
        if (const auto of = state.namespaces.get(alloc.ns); of && !of->quota().empty())
            out.freed_quotas.insert(of->quota());
    if (!freed) return;
    if (const auto node = state.node(alloc.node_id)) out.freed_classes.insert(node->computed_class());
}

// Frees the quota of the allocations that were stopping on a node that is down.
void add_lost_node(const std::string& node_id, const State& state, Effects& out) {
    state.stopping_use.each([&](std::string_view key, const auto&) {
        const size_t separator = key.find('\0');
        if (key.substr(separator + 1) != node_id) return;
        if (const auto of = state.namespaces.get(key.substr(0, separator)))
            out.freed_quotas.insert(of->quota());
    });
}

// Returns true if this update shows that a pending allocation has started. Complete and failed count too,
// because a short task can finish before its client reports it as running.
bool has_started(const AllocBrief& before, const AllocBrief& after) {
    if (before.client_status != model::kAllocClientPending) return false;
    const auto status = after.client_status;
    if (status == model::kAllocClientComplete) return !after.server_terminal;
    return status == model::kAllocClientRunning || status == model::kAllocClientFailed;
}

// Returns true if none of the allocation's tasks has ever started. The pending status does not prove that,
// because an allocation is also pending while its tasks wait to restart.
bool never_started(const AllocRecord& record) {
    return !record.brief.has_task_states ||
           std::ranges::all_of(record.alloc->task_states(),
                               [](const auto& task) { return task.second.started_at() == 0; });
}

}  // namespace

Effects effects_of(const Changes& changes, StatePtr state) {
    Effects out;
    for (const auto& change : changes)
        visit(change, [&]<class T>(T, const auto* before, const auto* after) {
            if constexpr (std::is_same_v<T, Evals>) {
                if (after) out.evals.push_back(change.now<Evals>());
                if (before && before->status() == model::kEvalStatusPending)
                    add_kept_capacity(before->namespace_(), before->job_id(), *state, out);
            } else if constexpr (std::is_same_v<T, Jobs>) {
                if (before) add_kept_capacity(before->namespace_(), before->id(), *state, out);
                if (!after) out.removed_jobs.insert({before->namespace_(), before->id()});
                if (after && model::is_periodic(*after))
                    out.periodic_jobs.insert({after->namespace_(), after->id()});
            } else if constexpr (std::is_same_v<T, PeriodicLaunches>) {
                const auto& launch = after ? *after : *before;
                out.periodic_jobs.insert({launch.namespace_(), launch.job_id()});
            } else if constexpr (std::is_same_v<T, Nodes>) {
                out.nodes.insert(after ? after->id() : before->id());
                if (after && node_ready(*after)) out.freed_classes.insert(after->computed_class());
                if (before && is_gone(*state, before->id())) add_lost_node(before->id(), *state, out);
            } else if constexpr (std::is_same_v<T, Allocs>) {
                add_alloc(before, after, *state, out);
                if (!before) out.placed.push_back(change.now<Allocs>());
                if (before && after && has_started(before->brief, after->brief) && never_started(*before))
                    out.started.push_back(change.now<Allocs>());
            } else if constexpr (std::is_same_v<T, Namespaces>) {
                // The namespace may have switched to another quota, which would free capacity in the old one.
                if (before) out.freed_quotas.insert(before->quota());
                if (before && after &&
                    (before->quota() != after->quota() || before->isolation() != after->isolation() ||
                     before->max_priority() != after->max_priority()))
                    out.rules_changed = true;
            } else if constexpr (std::is_same_v<T, Quotas>) {
                out.freed_quotas.insert(T::key(after ? *after : *before));
                if (before && after) out.rules_changed = true;  // a guarantee affects who may preempt whom
            } else if constexpr (std::is_same_v<T, Deployments>) {
                out.deployments.insert(after ? after->id() : before->id());
                // During a pause, a blocked job places an earlier version, which may fit.
                if (before && after && after->status() == model::kDeploymentPaused &&
                    before->status() != after->status())
                    out.rules_changed = true;
                if (before && !(after && after->status() == before->status()))
                    add_kept_capacity(before->namespace_(), before->job_id(), *state, out);
            } else if constexpr (std::is_same_v<T, Prefetches>) {
                if (after && after->status() == model::Prefetch::FAILED)
                    if (const auto latest = state->latest_deployment(after->replacement().namespace_(),
                                                                     after->replacement().job_id()))
                        out.deployments.insert(latest->id());
            } else if constexpr (std::is_same_v<T, Variables>) {
                out.variables[T::key(after ? *after : *before)] = change.now<Variables>();
            } else if constexpr (std::is_same_v<T, Config>) {
                out.rules_changed = true;
            } else if constexpr (std::is_same_v<T, NodePools>) {
                if (before && after) out.rules_changed = true;
            } else if constexpr (std::is_same_v<T, Volumes>) {
                if (after && after->state() == model::kVolumeReady)
                    if (const auto node = state->node(after->node_id())) {
                        out.nodes.insert(node->id());
                        out.freed_classes.insert(node->computed_class());
                    }
                if (before && before->claims_size() > (after ? after->claims_size() : 0))
                    out.rules_changed = true;
            } else if constexpr (std::is_same_v<T, CsiVolumes>) {
                if (after) out.csi_volumes.insert(T::key(*after));
                if (after &&
                    (!before || (before->deleting() && !after->deleting()) ||
                     change.cause == "CSIVolumeRegistered" || before->claims_size() > after->claims_size()))
                    out.rules_changed = true;
            } else if constexpr (std::is_same_v<T, RootKeys>) {
                out.root_keys = true;
            }
        });
    out.state = std::move(state);
    return out;
}

}  // namespace drover::server
