// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/attempts.h"

#include "model/endings.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

model::EndCause recorded_end_cause(const AllocRecord& record) {
    const auto& brief = record.brief;
    if (brief.end_cause != model::END_NONE) return brief.end_cause;
    // The usual older record needs no parsing.
    if (brief.client_status == model::kAllocClientComplete && !brief.server_terminal &&
        !model::reports_time_limit(
            model::wire_text(record.alloc.bytes(), model::Allocation::kClientDescriptionFieldNumber)))
        return model::END_SUCCEEDED;
    return model::end_cause(record.alloc.without(kAllocMetrics | kAllocResources));
}

// Returns how the task's latest start ended, or null.
const model::TaskEvent* last_exit_event(const model::TaskState& task) {
    for (int i = task.events_size() - 1; i >= 0 && task.events(i).type() != "Started"; --i)
        if (task.events(i).type() == "Terminated") return &task.events(i);
    return nullptr;
}

}  // namespace

bool timed_out(const AllocRecord& record) {
    return record.brief.client_status == model::kAllocClientComplete &&
           recorded_end_cause(record) == model::END_TIMED_OUT;
}

std::string_view attempt_outcome(const AllocRecord& record) {
    const auto cause = recorded_end_cause(record);
    const auto reason = record.brief.stop_reason;
    if (cause == model::END_SUCCEEDED) return model::kRunSucceeded;
    if (cause == model::END_TIMED_OUT || reason == model::STOP_GANG_TIMED_OUT) return model::kRunTimedOut;
    // A preempted task may save its work and exit with any code before it is killed.
    if (record.brief.server_terminal && record.alloc->desired_status() == model::kAllocDesiredEvict)
        return model::kRunPreempted;
    if (cause == model::END_FAILED) return model::kRunFailed;
    const bool interrupted = cause == model::END_INTERRUPTED || cause == model::END_DISCONNECTED ||
                             reason == model::STOP_NONE || model::is_interruption(reason);
    return interrupted ? model::kRunInterrupted : model::kRunCancelled;
}

void accept_node_fault(const State& state, const AllocRecord& record, model::Allocation& report) {
    if (report.node_fault() == model::NODE_FAULT_NONE) return;
    const auto& stored = record.brief;
    // Only the first final report decides. A client that has lost its state does not know that tasks have
    // run.
    const bool is_credible =
        stored.client_terminal ? report.node_fault() == record.alloc->node_fault()
        : report.node_fault() == model::NODE_FAULT_NOT_STARTED
            ? stored.client_status == model::kAllocClientPending && !model::awaits_missing_node(*record.alloc)
            : report.node_fault() == model::NODE_FAULT_CHECK_FAILED &&
                  report.end_cause() == model::END_FAILED;
    if (!has(state, Feature::NodeFaults) || record.job->type() != model::kJobTypeBatch || !is_credible ||
        !model::client_terminal(report))
        return report.clear_node_fault();
    // A device that fails before the start has interrupted nothing.
    if (report.end_cause() == model::END_INTERRUPTED) report.set_end_cause(model::END_FAILED);
}

bool is_duplicate(const AllocRecord& record) {
    return record.brief.stop_reason == model::STOP_DUPLICATE ||
           record.brief.stop_reason == model::STOP_INDEX_FINISHED;
}

bool rules_out_its_node(const AllocRecord& record) {
    return record.job->type() == model::kJobTypeSysBatch && !record.brief.server_terminal &&
           model::ended_by_interruption(*record.alloc);
}

bool is_irreplaceable(const AllocRecord& record) {
    const auto* group = model::find_group(*record.job, record.alloc.task_group());
    return group && group->disconnect().has_replace() && !group->disconnect().replace();
}

bool may_be_stopping(const State& state, const AllocRecord& record) {
    if (record.brief.client_status != model::kAllocClientLost || !has(state, Feature::Handover)) return false;
    const auto* group = record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
    return group && group->disconnect().stop_on_client_after() > 0;
}

bool is_leftover(const AllocRecord& record, const model::Job& job) {
    return record.brief.terminal() && record.job && record.job->create_index() != job.create_index();
}

bool must_confirm_stop(const AllocRecord& record) {
    return record.brief.server_terminal && !record.brief.client_terminal &&
           record.brief.client_status != model::kAllocClientUnknown && is_irreplaceable(record) &&
           !record.alloc->desired_transition().force_stop();
}

std::optional<int64_t> attempt_exit_code(const model::Allocation& alloc, const model::TaskGroup& group) {
    constexpr int64_t kSignalExitBase = 128;
    std::optional<int64_t> code;
    std::optional<std::pair<bool, int64_t>> best;
    for (const auto& task : group.tasks()) {
        const auto found = alloc.task_states().find(task.name());
        if (found == alloc.task_states().end()) continue;
        const auto& state = found->second;
        if (!state.failed() && !task.lifecycle().hook().empty()) continue;
        const auto* exit = last_exit_event(state);
        const int64_t time = exit ? exit->time() : state.finished_at();
        const std::pair rank(state.failed(), state.failed() ? -time : task.leader() ? INT64_MAX : time);
        if (best && rank <= *best) continue;
        best = rank;
        code.reset();
        if (!exit) continue;
        // A driver that cannot get the exit status reports an error, and leaves the code at 0.
        if (exit->signal() != 0)
            code = kSignalExitBase + exit->signal();
        else if (exit->exit_code() != 0 || !state.failed() || exit->message().empty())
            code = exit->exit_code();
    }
    return code;
}

bool was_lost(const AllocRecord& record) {
    if (!record.brief.server_terminal) return false;
    const auto& states = record.alloc->alloc_states();
    return !states.empty() && states.rbegin()->value() == model::kAllocClientLost;
}

}  // namespace drover::server
