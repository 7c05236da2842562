// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/serving.h"

#include <algorithm>

namespace drover::agent {
namespace {

// After a reboot, a task is shown as running until its driver has answered.
bool has_process(const TaskView& task) {
    return task.running && task.steady && !task.restarting && !task.rebooted;
}

bool is_up(const TaskView& task) {
    if (task.role == TaskRole::Poststop) return true;
    const bool ends = task.role == TaskRole::Prestart || task.role == TaskRole::Poststart;
    return !task.failed && (ends ? task.dead : has_process(task));
}

}  // namespace

model::Serving assess_serving(const std::vector<TaskView>& tasks, const ChecksView& checks,
                              int required_checks) {
    model::Serving report;
    int64_t started_at = INT64_MAX;
    for (const auto& task : tasks)
        if (task.role == TaskRole::Main && has_process(task))
            started_at = std::min(started_at, task.started_at_ns);
    if (started_at == INT64_MAX) return report;
    report.set_started_at(started_at);

    // The checks of a paused task cannot pass.
    const int required = std::ranges::any_of(tasks, &TaskView::paused) ? 0 : required_checks;
    report.set_failing_check(required > 0 && !checks.critical.empty() ? checks.critical : checks.hiding);
    if (!report.failing_check().empty())
        report.set_state(model::Serving::CHECK_FAILS);
    else if (checks.answered < required)
        report.set_state(model::Serving::CHECKS_PENDING);
    else if (checks.healthy >= required && std::ranges::all_of(tasks, is_up))
        report.set_state(model::Serving::FULLY_UP);
    else
        report.set_state(model::Serving::PARTLY_UP);
    return report;
}

}  // namespace drover::agent
