// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/serving.h"

#include "base/clock.h"
#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/state/packed_tasks.h"

namespace drover::server {
namespace {

constexpr int64_t kRestartReportNs = 2 * kSecond;  // time for a client to report a granted restart
constexpr int64_t kServingRunNs = 10 * kSecond;    // a longer run is not part of a crash loop

const model::TaskGroup& own_group(const AllocRecord& record) {
    const auto* group = record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
    return group ? *group : model::TaskGroup::default_instance();
}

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

bool runs_main_task(const model::TaskGroup& group, const model::Allocation& alloc) {
    return std::ranges::any_of(group.tasks(), [&](const model::Task& task) {
        const auto found = alloc.task_states().find(task.name());
        return task.lifecycle().hook().empty() &&
               (found == alloc.task_states().end() ||
                (found->second.state() == model::kTaskStateRunning && !is_restarting(found->second)));
    });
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
    const auto& group = own_group(record);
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

int64_t own_served_until(const State& state, const AllocRecord& record) {
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    const auto& group = own_group(record);
    if (const auto failing = service_with_status(state, record, model::kServiceCritical);
        failing && runs_main_task(group, alloc))
        return record.brief.healthy.value_or(false) ? failing_since(state, *failing) : 0;
    const auto node = state.node(alloc.node_id());
    if (alloc.client_status() == model::kAllocClientLost ||
        alloc.client_status() == model::kAllocClientUnknown)
        return alloc.alloc_states().empty() ? alloc.modify_time() : alloc.alloc_states().rbegin()->time();
    if (!record.brief.client_terminal && is_cut_off(node.get()))
        return node ? node->status_updated_at() * kSecond : alloc.modify_time();
    int64_t end = 0;
    for (const auto& task : group.tasks())
        if (const auto found = alloc.task_states().find(task.name());
            task.lifecycle().hook().empty() && found != alloc.task_states().end())
            end = std::max(end, end_of_long_run(found->second, std::min(settle_time(group), kServingRunNs)));
    const bool stopped = record.brief.server_terminal || alloc.desired_transition().migrate();
    const bool was_up = record.brief.healthy.value_or(false) && !started_after_failure(alloc);
    if (stopped && alloc.client_status() != model::kAllocClientFailed &&
        (end != 0 || was_up || alloc.client_status() == model::kAllocClientRunning))
        return alloc.modify_time();
    return end == 0 && was_up ? alloc.modify_time() : std::min(end, alloc.modify_time());
}

}  // namespace

bool is_serving(const State& state, const AllocRecord& record) {
    return !record.brief.server_terminal && record.brief.client_status == model::kAllocClientRunning &&
           !record.alloc->desired_transition().migrate() &&
           runs_main_task(own_group(record), *record.alloc) &&
           !is_cut_off(state.node(record.brief.node_id).get()) &&
           !service_with_status(state, record, model::kServiceCritical);
}

bool is_fully_up(const State& state, const AllocRecord& record) {
    return is_serving(state, record) && tasks_healthy(own_group(record), *record.alloc) &&
           !service_with_status(state, record, model::kServiceWarning);
}

bool is_paused(const model::Allocation& alloc) {
    return !model::terminal(alloc) && std::ranges::any_of(alloc.task_states(), [](const auto& task) {
        return model::is_pause(task.second.paused());
    });
}

bool awaits_restart(const model::TaskState& task) {
    if (task.state() != model::kTaskStatePending) return false;
    for (int i = task.events_size() - 1; i >= 0 && task.events(i).type() != "Started"; --i)
        if (task.events(i).type() == "Restarting") return task.events(i).start_delay() > 0;
    return false;
}

bool awaits_restart(const AllocRecord& record) {
    // This runs for every allocation when jobs are listed, so it parses only those that may be restarting.
    const auto is_restart = [](const PackedEvent& event) { return event.type() == "Restarting"; };
    if (record.brief.terminal() || !has_task_in_state(record, model::kTaskStatePending) ||
        !has_task_event(record, is_restart))
        return false;
    const auto& tasks = record.alloc->task_states();
    return std::any_of(tasks.begin(), tasks.end(),
                       [](const auto& task) { return awaits_restart(task.second); });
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
    return !restarted && !alloc.reschedule_tracker().events().empty() && !alloc.deployment_status().healthy();
}

// Adds an interval measured on the client's clock to one measured on the server's.
int64_t min_uptime(const model::Allocation& alloc, int64_t now) {
    int64_t started = 0, last_event = 0;
    for (const auto& [name, task] : alloc.task_states()) {
        started = std::max(started, task.started_at());
        for (const auto& event : task.events()) last_event = std::max(last_event, event.time());
    }
    return std::max<int64_t>(0, last_event - started) + (now - alloc.modify_time());
}

int64_t settle_time(const model::TaskGroup& group) {
    return std::max(group.update().min_healthy_time(), kRestartReportNs);
}

int64_t served_until(const State& state, AllocPtr record) {
    for (;;) {
        if (const int64_t end = own_served_until(state, *record)) return end;
        auto previous = state.alloc(record->alloc->previous_allocation());
        if (!previous || previous->brief.create_index >= record->brief.create_index) return 0;
        record = std::move(previous);
    }
}

int64_t restart_time(const AllocRecord& record) {
    const auto bytes =
        model::wire_text(record.alloc.bytes(), model::Allocation::kDesiredTransitionFieldNumber);
    if (bytes.empty()) return 0;
    model::DesiredTransition desired;
    desired.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
    return desired.template_restart_time();
}

AllocPtr latest_replacement(const State& state, AllocPtr record) {
    for (;;) {
        auto next = state.alloc(record->alloc->next_allocation());
        if (!next || next->brief.create_index <= record->brief.create_index) return record;
        record = std::move(next);
    }
}

}  // namespace drover::server
