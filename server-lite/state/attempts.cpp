// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/attempts.h"

#include "model/gang_lifecycle.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/state/restore.h"
#include "server-lite/state/stop_reasons.h"

namespace drover::server {
namespace {

// Returns true if the task exited successfully by itself, or was stopped because the main tasks had ended.
bool task_ran_to_end(const model::TaskState& task) {
    bool succeeded = false;
    for (const auto& event : task.events()) {
        if (event.type() == "Leader Task Dead" || event.type() == "Main Tasks Dead") return true;
        if (event.type() == "Killing") return false;
        if (event.type() == "Terminated") succeeded = event.exit_code() == 0 && event.signal() == 0;
    }
    return succeeded;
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
           record.alloc.bytes().find(model::kTimeLimitExceeded) != std::string::npos &&
           record.alloc->client_description() == model::kTimeLimitExceeded;
}

bool tasks_ran_to_end(const model::Allocation& alloc) {
    const auto& tasks = alloc.task_states();
    return !tasks.empty() && std::all_of(tasks.begin(), tasks.end(),
                                         [](const auto& task) { return task_ran_to_end(task.second); });
}

std::string_view attempt_outcome(const model::Allocation& alloc) {
    const bool finished = alloc.client_status() == model::kAllocClientComplete && tasks_ran_to_end(alloc);
    if (alloc.client_description() == model::kTimeLimitExceeded ||
        (alloc.desired_description() == model::kGangTimedOut && !finished))
        return model::kRunTimedOut;
    // A preempted task may save its work and exit with any code before it is killed.
    if (alloc.desired_status() == model::kAllocDesiredEvict) return model::kRunPreempted;
    if (alloc.client_status() == model::kAllocClientFailed)
        return model::ended_by_interruption(alloc) ? model::kRunInterrupted : model::kRunFailed;
    if (!model::server_terminal(alloc))
        return alloc.client_status() == model::kAllocClientLost ? model::kRunInterrupted
                                                                : model::kRunSucceeded;
    for (const auto reason : {why::kMigrating, why::kLost, why::kNodeTainted, why::kGangRequeued,
                              why::kGangRestarted, kStoppedSinceSnapshot, kReplacedSinceSnapshot})
        if (alloc.desired_description() == reason) return model::kRunInterrupted;
    return finished ? model::kRunSucceeded : model::kRunCancelled;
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

}  // namespace drover::server
