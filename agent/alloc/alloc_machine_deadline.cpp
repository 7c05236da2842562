// SPDX-License-Identifier: Apache-2.0
// AllocMachine's time limit, and the warning signal before that limit or a preemption.
#include <algorithm>

#include "agent/alloc/alloc_machine.h"
#include "model/clock_skew.h"

namespace drover::agent {
namespace {

uint32_t most_resumes(const std::vector<TaskView>& tasks) {
    return tasks.empty() ? 0 : std::ranges::max_element(tasks, {}, &TaskView::resumes)->resumes;
}

}  // namespace

// A gang's deadline is a time on the servers' clock. If this node's clock seems to differ, the limit counts
// from the allocation's arrival instead. A late arrival, as after a shutdown, is no sign of that.
void AllocMachine::start_gang_clock(int64_t received_at_ns) {
    if (spec_.placed_at_ns == 0) return;
    const int64_t delay = received_at_ns - spec_.placed_at_ns;
    const int64_t explained = std::clamp<int64_t>(delay, 0, std::max<int64_t>(0, spec_.age_ns));
    const bool skewed = model::is_skewed(delay - explained);
    record_.set_first_started_at_ns(skewed ? received_at_ns : spec_.placed_at_ns);
}

int64_t AllocMachine::deadline(int64_t now_ns) const {
    if (spec_.max_run_duration_ns == 0) return 0;
    const bool has_begun =
        record_.first_started_at_ns() != 0 && most_resumes(tasks_) <= record_.limit_renewals();
    return (has_begun ? record_.first_started_at_ns() : now_ns) + spec_.max_run_duration_ns;
}

void AllocMachine::apply_time_limit() {
    if (spec_.max_run_duration_ns == 0 || all_dead(tasks_)) return;
    // Like any requeue, one in place has a new limit. It begins once the task may start again.
    if (const uint32_t resumes = most_resumes(tasks_); resumes > record_.limit_renewals()) {
        if (shutdown_ || !contacted_) return;
        record_.set_limit_renewals(resumes);
        record_.set_first_started_at_ns(now_ns_);
        persist();
    }
    if (record_.first_started_at_ns() == 0) {
        int64_t first = 0;
        for (const auto& task : tasks_)
            if (task.started_at_ns != 0 && (first == 0 || task.started_at_ns < first))
                first = task.started_at_ns;
        if (first == 0) return;
        record_.set_first_started_at_ns(first);
        persist();
    }
    const int64_t stop_at = deadline(now_ns_), warn_at = stop_at - spec_.warning_before_ns;
    if (spec_.timed_out || due(stop_at)) {
        request_stop(model::END_TIMED_OUT);
        urgent_since();
    } else if (!spec_.warning_signal.empty() && !spec_.stop && due(warn_at)) {
        // The key contains the limit, so that a task is warned again after its limit was raised.
        warn_tasks(std::to_string(spec_.max_run_duration_ns), warn_at, "its time limit ends", stop_at);
    }
}

// The warning period is part of urgent_stop_timeout, so it cannot delay the preempting job any longer.
bool AllocMachine::awaits_preemption_warning() {
    const auto is_working = [](const TaskView& task) { return task.role == TaskRole::Main && task.running; };
    if (!spec_.preempted || spec_.warning_signal.empty() || shutdown_ ||
        std::ranges::none_of(tasks_, is_working))
        return false;
    const int64_t stop_at = urgent_since() + std::min(spec_.warning_before_ns, spec_.urgent_stop_timeout_ns);
    if (due(stop_at)) return false;
    warn_tasks("preempted", urgent_since(), "it is preempted", stop_at);
    return true;
}

// Skips tasks that started after `warn_at_ns`: the signal would kill them before they can handle it.
void AllocMachine::warn_tasks(const std::string& key, int64_t warn_at_ns, const char* cause,
                              int64_t stop_at_ns) {
    const auto left = format_duration((stop_at_ns - now_ns_ + kSecond / 2) / kSecond * kSecond);
    for (const auto& task : tasks_) {
        if (!task.steady || !task.attached || task.started_at_ns > warn_at_ns) continue;
        if (spec_.preempted && !task.signalled) send(task.name, task_event::Preempted{});
        if (task.warned != key)
            actions_.emplace_back(alloc_action::WarnTask{task.name, spec_.warning_signal,
                                                         fmt::format("{} in {}", cause, left), key});
    }
}

}  // namespace drover::agent
