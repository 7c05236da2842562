// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/avoided_nodes.h"

#include "model/status.h"

namespace drover::server {
namespace {

constexpr int kFailuresToAvoid = 3;

struct NodeOutcomes {
    int failures = 0;
    bool succeeded = false;
    uint64_t last_failed = 0, first_running = UINT64_MAX;  // create indexes

    // A running allocation is evidence once it has outlived one that was placed no earlier.
    bool works_since(uint64_t index) const { return succeeded || first_running <= index; }
};

// Returns true if all of the job's allocations could run, one after another, wherever one of them has.
bool has_interchangeable_allocations(const model::Job& job) {
    if (job.type() != model::kJobTypeBatch || job.task_groups_size() != 1) return false;
    const auto& group = job.task_groups(0);
    return group.gang().empty() &&
           std::none_of(group.volumes().begin(), group.volumes().end(),
                        [](const auto& entry) { return entry.second.sticky() || entry.second.per_alloc(); });
}

}  // namespace

std::vector<NodePtr> avoided_nodes(const State& state, const model::Job& job,
                                   const std::vector<AllocPtr>& allocs) {
    const auto has_failed = [](const AllocPtr& record) {
        return record->brief.end_cause == model::END_FAILED;
    };
    if (!has_interchangeable_allocations(job) || std::ranges::count_if(allocs, has_failed) < kFailuresToAvoid)
        return {};
    std::unordered_map<std::string_view, NodeOutcomes> nodes;
    for (const auto& record : allocs) {
        if (record->job->version() != job.version() || record->job->create_index() != job.create_index())
            continue;
        const auto& brief = record->brief;
        auto& outcomes = nodes[brief.node_id];
        if (has_failed(record)) {
            ++outcomes.failures;
            outcomes.last_failed = std::max(outcomes.last_failed, brief.create_index);
        } else if (brief.client_status == model::kAllocClientRunning) {
            outcomes.first_running = std::min(outcomes.first_running, brief.create_index);
        } else {
            outcomes.succeeded |=
                brief.client_status == model::kAllocClientComplete && !brief.server_terminal;
        }
    }
    const auto is_suspect = [](const NodeOutcomes& one) {
        return one.failures >= kFailuresToAvoid && !one.works_since(one.last_failed);
    };
    NodeOutcomes elsewhere;
    for (const auto& [id, outcomes] : nodes)
        if (const auto node = state.node(id); node && node_ready(*node) && !is_suspect(outcomes)) {
            elsewhere.succeeded |= outcomes.succeeded;
            elsewhere.first_running = std::min(elsewhere.first_running, outcomes.first_running);
        }
    std::vector<NodePtr> avoided;
    for (const auto& [id, outcomes] : nodes)
        if (is_suspect(outcomes) && elsewhere.works_since(outcomes.last_failed))
            if (auto node = state.node(id)) avoided.push_back(std::move(node));
    std::ranges::sort(avoided, {}, &model::Node::id);
    return avoided;
}

}  // namespace drover::server
