// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/template_restarts.h"

#include "model/status.h"
#include "model/wire_fields.h"

namespace drover::server {
namespace {

bool is_restarting(const model::TaskState& state) {
    for (int i = state.events_size() - 1; i >= 0; --i) {
        if (state.events(i).type() == "Restart Signaled") return true;
        if (state.events(i).type() == "Started") break;
    }
    return false;
}

bool tasks_healthy(const model::TaskGroup& group, const model::Allocation& alloc) {
    return std::all_of(group.tasks().begin(), group.tasks().end(), [&](const model::Task& task) {
        const auto& hook = task.lifecycle().hook();
        if (hook == model::kLifecyclePoststop) return true;
        const auto found = alloc.task_states().find(task.name());
        if (found == alloc.task_states().end()) return false;
        const auto& state = found->second;
        const bool ends = !hook.empty() && !task.lifecycle().sidecar();
        return state.state() == (ends ? "dead" : "running") && !state.failed() && !is_restarting(state);
    });
}

AllocPtr latest_replacement(const State& state, AllocPtr record) {
    for (;;) {
        auto next = state.alloc(record->alloc->next_allocation());
        if (!next || next->brief.create_index <= record->brief.create_index) return record;
        record = std::move(next);
    }
}

}  // namespace

bool is_serving(const State& state, const model::TaskGroup& group, const model::Allocation& alloc) {
    if (alloc.client_status() != model::kAllocClientRunning || !tasks_healthy(group, alloc)) return false;
    if (group.update().health_check() != "checks") return true;
    return std::ranges::all_of(
        state.services.in(ServiceRegistrations::ByAlloc, alloc.id()), [](const ServicePtr& service) {
            return service->status().empty() || service->status() == model::kServicePassing;
        });
}

bool started_after_failure(const model::Allocation& alloc) {
    bool restarted = false;
    for (const auto& [name, task] : alloc.task_states()) {
        if (task.state() == model::kTaskStateDead) continue;
        const auto last =
            std::find_if(task.events().rbegin(), task.events().rend(),
                         [](const model::TaskEvent& event) { return event.type() == "Restarting"; });
        if (last == task.events().rend()) continue;
        if (last->start_delay() > 0) return true;
        restarted = true;
    }
    return !restarted && !alloc.reschedule_tracker().events().empty();
}

std::vector<AllocPtr> restart_peers(const State& state, const model::Job& job,
                                    const model::TaskGroup& group) {
    auto peers = state.job_allocs(job.namespace_(), job.id());
    std::erase_if(peers, [&](const AllocPtr& record) {
        return record->brief.server_terminal || record->brief.client_status == model::kAllocClientComplete ||
               record->alloc->task_group() != group.name() || !record->alloc->next_allocation().empty();
    });
    const auto live = std::ranges::count_if(peers, [](const AllocPtr& record) {
        return !record->brief.client_terminal && !record->alloc->deployment_status().canary();
    });
    std::erase_if(peers, [&](const AllocPtr& record) {
        if (!record->brief.client_terminal) return false;
        if (!model::runs_on_every_node(job.type())) return live >= group.count();
        const auto node = state.node(record->alloc->node_id());
        return !node || !node_ready(*node);
    });
    return peers;
}

int64_t template_restart_time(const AllocRecord& record) {
    const auto bytes =
        model::wire_text(record.alloc.bytes(), model::Allocation::kDesiredTransitionFieldNumber);
    if (bytes.empty()) return 0;
    model::DesiredTransition desired;
    desired.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
    return desired.template_restart_time();
}

bool has_templates(const model::TaskGroup& group) {
    return std::any_of(group.tasks().begin(), group.tasks().end(),
                       [](const model::Task& task) { return !task.templates().empty(); });
}

std::map<std::string, int64_t> unfinished_restarts(const State& state, const model::Job& job,
                                                   const model::TaskGroup& group) {
    std::map<std::string, int64_t> recorded, unfinished;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        const int64_t since = template_restart_time(*record);
        if (since != 0) recorded.emplace(latest_replacement(state, record)->alloc->id(), since);
    });
    if (recorded.empty()) return unfinished;
    for (const auto& peer : restart_peers(state, job, group))
        unfinished.insert(recorded.extract(peer->alloc->id()));
    return unfinished;
}

}  // namespace drover::server
