// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/serving.h"

#include "base/clock.h"
#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/serving/older_clients.h"
#include "server-lite/state/packed_tasks.h"

namespace drover::server {
namespace {

constexpr int64_t kRestartReportNs = 2 * kSecond;  // time for a client to report a granted restart
constexpr int64_t kServingRunNs = 10 * kSecond;    // a longer run is not part of a crash loop

bool serves(const model::Serving& serving) {
    return serving.state() == model::Serving::PARTLY_UP || serving.state() == model::Serving::FULLY_UP;
}

std::optional<model::Serving> stored_serving(const AllocRecord& record) {
    if (!record.brief.serving) return std::nullopt;
    const auto bytes = model::wire_text(record.alloc.bytes(), model::Allocation::kServingFieldNumber);
    model::Serving serving;
    serving.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
    return serving;
}

bool is_leaving(const AllocRecord& record) {
    return record.brief.server_terminal || record.alloc->desired_transition().migrate();
}

int64_t own_served_until(const State& state, const AllocRecord& record) {
    const auto& alloc = *record.alloc;
    if (alloc.client_status() == model::kAllocClientLost ||
        alloc.client_status() == model::kAllocClientUnknown)
        return alloc.alloc_states().empty() ? alloc.modify_time() : alloc.alloc_states().rbegin()->time();
    if (const auto node = state.node(alloc.node_id());
        !record.brief.client_terminal && is_cut_off(node.get()))
        return node ? node->status_updated_at() * kSecond : alloc.modify_time();
    const auto serving = serving_of(state, record);
    return serves(serving) && is_leaving(record) ? alloc.modify_time() : serving.served_until();
}

}  // namespace

const model::TaskGroup& group_of(const AllocRecord& record) {
    const auto* group = record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
    return group ? *group : model::TaskGroup::default_instance();
}

model::Serving serving_of(const State& state, const AllocRecord& record) {
    auto stored = stored_serving(record);
    return stored ? std::move(*stored) : infer_serving(state, record);
}

model::Serving next_serving(const State& state, const AllocRecord& record, model::Serving report,
                            int64_t now) {
    auto before = record.brief.has_task_states ? serving_of(state, record) : model::Serving();
    const bool is_same_process = before.started_at() == report.started_at();
    // The last answer stands while the checks cannot be read, as after a restart of the agent or of Consul.
    if (is_same_process && report.state() == model::Serving::CHECKS_PENDING &&
        before.state() != model::Serving::NO_PROCESS)
        return before;
    const bool continues = serves(before) == serves(report) && (is_same_process || !serves(report));
    const bool had_passed = record.brief.healthy.value_or(false) && before.served_until() == 0;
    const bool ends_long_run = !continues && serves(before) &&
                               (had_passed || now - before.since() >= long_run_time(group_of(record)));
    report.set_since(continues ? before.since() : now);
    report.set_served_until(ends_long_run ? now : before.served_until());
    return report;
}

void copy_serving(const model::Allocation& from, model::Allocation& to) {
    to.clear_serving();
    if (from.has_serving()) *to.mutable_serving() = from.serving();
}

bool is_serving(const State& state, const AllocRecord& record) {
    return record.brief.client_status == model::kAllocClientRunning && !is_leaving(record) &&
           !is_cut_off(state.node(record.brief.node_id).get()) && serves(serving_of(state, record));
}

bool is_fully_up(const State& state, const AllocRecord& record) {
    return is_serving(state, record) && serving_of(state, record).state() == model::Serving::FULLY_UP;
}

bool has_failing_check(const AllocRecord& record) {
    return record.brief.serving == model::Serving::CHECK_FAILS && !record.brief.server_terminal &&
           record.brief.client_status == model::kAllocClientRunning;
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

int64_t long_run_time(const model::TaskGroup& group) {
    return std::min(settle_time(group), kServingRunNs);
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
