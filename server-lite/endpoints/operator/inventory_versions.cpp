// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/operator/inventory_versions.h"

#include "model/equal.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

std::vector<const model::Constraint*> all_constraints(const model::Job& job, const model::TaskGroup& group) {
    std::vector<const model::Constraint*> all;
    const auto add = [&](const auto& owner) {
        for (const auto& constraint : owner.constraints()) all.push_back(&constraint);
    };
    add(job);
    add(group);
    for (const auto& task : group.tasks()) add(task);
    return all;
}

// Returns true if `saved` allows the node, on which the group was placed under `running`. Constraints that
// both have are not checked again, because a node reports some attributes only a while after it has
// registered.
bool allows_node(const model::Job& saved, const model::Job& running, const std::string& group,
                 const model::Node& node) {
    const auto met = all_constraints(running, *model::find_group(running, group));
    const auto holds = [&](const model::Constraint* constraint) {
        const auto same = [&](const auto* other) { return model::same_message(*constraint, *other); };
        return std::ranges::any_of(met, same) || check_constraint(*constraint, node);
    };
    return in_datacenters(saved, node) &&
           std::ranges::all_of(all_constraints(saved, *model::find_group(saved, group)), holds);
}

// Returns the count of each group in the gang of `group`. Its tasks have those in their environment.
std::map<std::string, int64_t> gang_counts(const model::Job& job, const std::string& group) {
    const auto& gang = model::find_group(job, group)->gang();
    std::map<std::string, int64_t> counts;
    for (const auto& member : job.task_groups())
        if (!gang.empty() && member.gang() == gang) counts[member.name()] = member.count();
    return counts;
}

bool has_same_tasks(const model::Job& saved, const model::Job& running, const std::string& group) {
    // A batch job that was purged and submitted again is another run.
    const bool same_run =
        !model::runs_to_completion(saved.type()) || saved.create_index() == running.create_index();
    return saved.type() == running.type() && same_run &&
           model::group_update(running, saved, group) == model::GroupUpdate::InPlace &&
           gang_counts(saved, group) == gang_counts(running, group);
}

// Returns the newest version in the snapshot under which the node may keep running the group, or null.
JobPtr equivalent_version(const State& state, const model::Node& node, const model::Job& running,
                          const std::string& group) {
    auto versions = state.job_versions(running.namespace_(), running.id());
    std::erase_if(versions, [&](const JobPtr& one) { return one->job_modify_index() >= state.restored; });
    if (versions.empty() || running.job_modify_index() <= versions.front()->job_modify_index())
        return nullptr;
    if (model::runs_to_completion(versions.front()->type())) {
        const auto job = state.job(running.namespace_(), running.id());
        const bool ended_before_snapshot =
            !job || (job->status() == model::kJobStatusDead && job->modify_index() < state.restored);
        if (ended_before_snapshot) return nullptr;
        versions.resize(1);  // a service's earlier version may still serve, but earlier work counts no more
    }
    const auto found = std::ranges::find_if(versions, [&](const JobPtr& saved) {
        return has_same_tasks(*saved, running, group) && allows_node(*saved, running, group, node);
    });
    return found == versions.end() ? nullptr : *found;
}

}  // namespace

model::NodeInventory resolve_job_versions(const State& state, const model::Node& node,
                                          const PlacementProofs& proofs,
                                          const cluster::InventoryRequest& request) {
    std::map<std::pair<std::string, uint64_t>, const model::Job*> reported;  // by job and modify index
    if (owes_inventory(state, node))
        for (const auto& job : request.jobs()) reported[{Jobs::key(job), job.job_modify_index()}] = &job;
    std::map<std::pair<const model::Job*, std::string>, JobPtr> resolved;  // by reported job and group
    auto inventory = request.inventory();
    for (auto& held : *inventory.mutable_allocs()) {
        auto& alloc = *held.mutable_alloc();
        const auto job =
            reported.find({job_key(alloc.namespace_(), alloc.job_id()), held.job_modify_index()});
        if (job != reported.end() && !state.alloc(alloc.id()) && proofs.accepts(state, held)) {
            const auto [entry, is_new] = resolved.try_emplace({job->second, alloc.task_group()});
            auto& version = entry->second;
            if (is_new) version = equivalent_version(state, node, *job->second, alloc.task_group());
            if (version) {
                held.set_job_modify_index(version->job_modify_index());
                held.set_job_submit_time(version->submit_time());
            }
        }
        alloc.clear_job();
        alloc.clear_placement_proof();
    }
    return inventory;
}

}  // namespace drover::server
