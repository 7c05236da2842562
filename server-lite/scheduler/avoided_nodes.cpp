// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/avoided_nodes.h"

#include "model/node_faults.h"
#include "model/status.h"

namespace drover::server {
namespace {

constexpr int kFailuresToAvoid = 3;

// The create indexes of a job's allocations on one node.
struct NodeOutcomes {
    std::vector<uint64_t> failed, succeeded, running;
    uint64_t last_failed = 0;
    uint64_t last_worked = 0;
    int64_t streak = 0;  // the failures after last_worked

    // A running allocation has worked once it has outlived one that was placed no earlier.
    void summarize() {
        for (const uint64_t index : failed) last_failed = std::max(last_failed, index);
        for (const uint64_t index : succeeded) last_worked = std::max(last_worked, index);
        for (const uint64_t index : running)
            if (index <= last_failed) last_worked = std::max(last_worked, index);
        streak = std::ranges::count_if(failed, [this](uint64_t index) { return index > last_worked; });
    }
};

// Where the job has worked before, the failures may be its own. Such a node gets another try, at intervals
// that grow with its streak.
bool is_due_for_retry(const NodeOutcomes& node, const std::vector<uint64_t>& successes) {
    const auto is_later = [&](uint64_t index) { return index > node.last_failed; };
    return node.last_worked > 0 && std::ranges::count_if(successes, is_later) >= node.streak * node.streak;
}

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
        if (has_failed(record))
            outcomes.failed.push_back(brief.create_index);
        else if (brief.client_status == model::kAllocClientRunning)
            outcomes.running.push_back(brief.create_index);
        else if (brief.client_status == model::kAllocClientComplete && !brief.server_terminal)
            outcomes.succeeded.push_back(brief.create_index);
    }
    std::vector<uint64_t> successes;  // on the nodes that remain available
    uint64_t first_running = UINT64_MAX;
    for (auto& [id, outcomes] : nodes) {
        outcomes.summarize();
        const auto node = state.node(id);
        if (!node || !node_ready(*node) || outcomes.streak >= kFailuresToAvoid ||
            node->attributes().contains(model::kNodeCheckFailure))
            continue;
        successes.insert(successes.end(), outcomes.succeeded.begin(), outcomes.succeeded.end());
        for (const uint64_t index : outcomes.running) first_running = std::min(first_running, index);
    }
    std::vector<NodePtr> avoided;
    for (const auto& [id, outcomes] : nodes)
        if (outcomes.streak >= kFailuresToAvoid &&
            (!successes.empty() || first_running <= outcomes.last_failed) &&
            !is_due_for_retry(outcomes, successes))
            if (auto node = state.node(id)) avoided.push_back(std::move(node));
    std::ranges::sort(avoided, {}, &model::Node::id);
    return avoided;
}

}  // namespace drover::server
