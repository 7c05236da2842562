// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/avoided_nodes.h"

#include "model/endings.h"
#include "model/node_faults.h"
#include "model/status.h"

namespace drover::server {
namespace {

constexpr int kFailuresToAvoid = 3;

// The create indexes of a job's allocations on one node.
struct NodeOutcomes {
    std::vector<uint64_t> failed, succeeded, running;  // running includes those that were interrupted
    uint64_t last_failed = 0;
    uint64_t last_worked = 0;
    int64_t streak = 0;  // the failures after last_worked

    void add(const AllocBrief& brief) {
        if (brief.end_cause == model::END_FAILED)
            failed.push_back(brief.create_index);
        else if (brief.client_status == model::kAllocClientComplete && !brief.server_terminal)
            succeeded.push_back(brief.create_index);
        else if (brief.client_status == model::kAllocClientRunning ||
                 brief.client_status == model::kAllocClientUnknown ||
                 model::is_interruption(brief.stop_reason))
            running.push_back(brief.create_index);
    }

    // A running allocation has worked once it has outlived one that was placed no earlier.
    void summarize() {
        for (const uint64_t index : failed) last_failed = std::max(last_failed, index);
        for (const uint64_t index : succeeded) last_worked = std::max(last_worked, index);
        for (const uint64_t index : running)
            if (index <= last_failed) last_worked = std::max(last_worked, index);
        streak = std::ranges::count_if(failed, [this](uint64_t index) { return index > last_worked; });
    }
};

// Successes on a node's other GPUs must not hide one on which every attempt fails.
int64_t longest_gpu_streak(const std::vector<const AllocRecord*>& allocs) {
    std::map<std::string, NodeOutcomes> gpus;
    for (const auto* record : allocs) {
        const auto alloc = record->alloc.without(kAllocMetrics | kAllocTasks);
        for (const auto& [name, task] : alloc.allocated_resources().tasks())
            for (const auto& given : task.devices())
                for (const auto& id : given.device_ids()) gpus[id].add(record->brief);
    }
    int64_t longest = 0;
    for (auto& [id, outcomes] : gpus) {
        outcomes.summarize();
        longest = std::max(longest, outcomes.streak);
    }
    return longest;
}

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
    std::unordered_map<std::string_view, std::vector<const AllocRecord*>> by_node;
    const bool has_devices = std::ranges::any_of(
        job.task_groups(0).tasks(), [](const auto& task) { return !task.resources().devices().empty(); });
    for (const auto& record : allocs) {
        if (record->job->version() != job.version() || record->job->create_index() != job.create_index())
            continue;
        nodes[record->brief.node_id].add(record->brief);
        if (has_devices) by_node[record->brief.node_id].push_back(record.get());
    }
    std::vector<uint64_t> successes;  // on the other nodes
    uint64_t first_running = UINT64_MAX;
    for (auto& [id, outcomes] : nodes) {
        outcomes.summarize();
        if (outcomes.failed.size() >= kFailuresToAvoid)
            outcomes.streak = std::max(outcomes.streak, longest_gpu_streak(by_node[id]));
        // A good node that is drained or down still shows that the job works, so the job waits for it.
        if (!state.node(id) || outcomes.streak >= kFailuresToAvoid) continue;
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
