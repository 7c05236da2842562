// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/health.h"

#include <algorithm>

#include "base/clock.h"
#include "model/clock_skew.h"

namespace drover::agent {
namespace {

// Those that must keep running for the allocation to be healthy.
bool lasting(const TaskView& task) {
    return task.role == TaskRole::Main || task.role == TaskRole::PrestartSidecar ||
           task.role == TaskRole::PoststartSidecar;
}

}  // namespace

HealthVerdict assess_health(const HealthRules& rules, const std::vector<TaskView>& tasks,
                            const ChecksView& checks, int64_t watched_since_ns, int64_t now_ns) {
    int64_t latest_start = watched_since_ns;
    // A start in the future precedes a clock step, at which the watch began again.
    const auto note_start = [&](int64_t at_ns) {
        if (!model::is_in_future(at_ns, now_ns)) latest_start = std::max(latest_start, at_ns);
    };
    std::string missing;
    // A paused task is as it should be. So are those that wait for it, and its checks cannot pass.
    const bool pause = std::ranges::any_of(tasks, &TaskView::paused);
    const int checks_wanted = pause ? 0 : rules.checks;
    for (const auto& task : tasks) {
        if (task.role == TaskRole::Poststop) continue;
        if (task.dead && (task.failed || task.role == TaskRole::Main)) {
            return {false, 0, fmt::format("Unhealthy because of failed task: {}", task.name)};
        }
        if (task.paused || (pause && !task.begun)) continue;
        if (lasting(task) && !task.running) missing = task.name;
        if (!lasting(task) && !task.dead) missing = task.name;
        if (task.running) note_start(task.started_at_ns);
    }
    const int64_t deadline = watched_since_ns + rules.deadline_ns;
    if (checks_wanted > 0) note_start(checks.since_ns);
    const int64_t healthy_at = latest_start + rules.min_healthy_ns;
    const bool well = missing.empty() && checks.healthy >= checks_wanted;
    if (well && now_ns >= healthy_at) return {true, 0, ""};
    if (now_ns < deadline) return {std::nullopt, well ? std::min(healthy_at, deadline) : deadline, ""};
    if (!missing.empty()) return {false, 0, fmt::format("Task not running by deadline: {}", missing)};
    if (!well)
        return {false, 0,
                fmt::format("{} of {} service checks pass by healthy_deadline of {}", checks.healthy,
                            rules.checks, format_duration(rules.deadline_ns))};
    return {false, 0,
            fmt::format("Task not running for min_healthy_time of {} by healthy_deadline of {}",
                        format_duration(rules.min_healthy_ns), format_duration(rules.deadline_ns))};
}

}  // namespace drover::agent
