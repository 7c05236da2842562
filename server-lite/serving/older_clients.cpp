// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/older_clients.h"

#include <algorithm>

#include "model/status.h"
#include "server-lite/serving/serving.h"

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

// Returns the start of the oldest process of a main task, if there is one.
std::optional<int64_t> main_task_start(const model::TaskGroup& group, const model::Allocation& alloc) {
    std::optional<int64_t> start;
    for (const auto& task : group.tasks()) {
        if (!task.lifecycle().hook().empty()) continue;
        const auto found = alloc.task_states().find(task.name());
        if (found == alloc.task_states().end())
            start = 0;
        else if (found->second.state() == model::kTaskStateRunning && !is_restarting(found->second))
            start = std::min(start.value_or(INT64_MAX), found->second.started_at());
    }
    return start;
}

// The client interpolates the names of checks, so an unknown name may be that of an ignored one.
bool counts_for_updates(const model::TaskGroup& group, const model::ServiceCheckState& result) {
    bool any_ignored = false, required = false;
    const auto read = [&](const auto& services) {
        for (const auto& service : services)
            for (const auto& check : service.checks()) {
                const bool ignored =
                    check.on_update() == "ignore" ||
                    (check.on_update() == "ignore_warnings" && result.status() == model::kServiceWarning);
                any_ignored |= ignored;
                required |= !ignored && check.name() == result.name();
            }
    };
    read(group.services());
    for (const auto& task : group.tasks()) read(task.services());
    return required || !any_ignored;
}

// Returns a service of the allocation that has a check with this status, or null.
ServicePtr service_with_status(const State& state, const AllocRecord& record, std::string_view status) {
    const auto& group = group_of(record);
    if (group.update().health_check() != "checks") return nullptr;
    for (const auto& service : state.services.in(ServiceRegistrations::ByAlloc, record.brief.id))
        for (const auto& check : service->checks())
            if (check.status() == status && counts_for_updates(group, check)) return service;
    return nullptr;
}

// Checks have no timestamps. Returns the time of the last earlier change among the job's allocations, which
// is enough to tell whether an operation had begun.
int64_t failing_since(const State& state, const model::ServiceRegistration& service) {
    int64_t time = 0;
    state.allocs.each_in(Allocs::ByJob, job_key(service.namespace_(), service.job_id()),
                         [&](const AllocPtr& record) {
                             if (record->brief.create_index < service.modify_index())
                                 time = std::max(time, record->brief.create_time);
                             if (record->brief.modify_index < service.modify_index())
                                 time = std::max(time, record->brief.modify_time);
                         });
    return time;
}

// Returns when the task's last run of at least `length` ended, or 0.
int64_t end_of_long_run(const model::TaskState& task, int64_t length) {
    // A start whose event has been dropped was long ago, unless restarts have pushed it out.
    const auto restarts_shown = std::ranges::count(task.events(), "Restarting", &model::TaskEvent::type);
    int64_t started = restarts_shown > 1 ? INT64_MAX : 0, end = 0;
    for (const auto& event : task.events()) {
        if (event.type() == "Started") started = event.time();
        if ((event.type() == "Terminated" || event.type() == "Restart Signaled") &&
            event.time() - length >= started)
            end = event.time();
    }
    return end;
}

int64_t last_exit(const AllocRecord& record, const model::Allocation& alloc) {
    const auto& group = group_of(record);
    int64_t end = 0;
    for (const auto& task : group.tasks())
        if (const auto found = alloc.task_states().find(task.name());
            task.lifecycle().hook().empty() && found != alloc.task_states().end())
            end = std::max(end, end_of_long_run(found->second, long_run_time(group)));
    const bool stopped = record.brief.server_terminal || alloc.desired_transition().migrate();
    const bool was_up = record.brief.healthy.value_or(false) && !started_after_failure(alloc);
    if (stopped && alloc.client_status() != model::kAllocClientFailed &&
        (end != 0 || was_up || alloc.client_status() == model::kAllocClientRunning))
        return alloc.modify_time();
    return end == 0 && was_up ? alloc.modify_time() : std::min(end, alloc.modify_time());
}

}  // namespace

model::Serving infer_serving(const State& state, const AllocRecord& record) {
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    const auto& group = group_of(record);
    model::Serving serving;
    serving.set_served_until(last_exit(record, alloc));
    const auto start = main_task_start(group, alloc);
    if (!start || alloc.client_status() != model::kAllocClientRunning) return serving;
    serving.set_started_at(*start);
    const auto warning = service_with_status(state, record, model::kServiceWarning);
    auto failing = service_with_status(state, record, model::kServiceCritical);
    if (!failing && warning && warning->passing_only()) failing = warning;
    if (failing) {
        serving.set_state(model::Serving::CHECK_FAILS);
        serving.set_served_until(record.brief.healthy.value_or(false) ? failing_since(state, *failing) : 0);
    } else {
        serving.set_state(!warning && tasks_healthy(group, alloc) ? model::Serving::FULLY_UP
                                                                  : model::Serving::PARTLY_UP);
    }
    return serving;
}

}  // namespace drover::server
