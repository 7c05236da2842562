// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/task_counts.h"

#include "agent/task/events.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/status.h"
#include "ports/metrics.h"

namespace drover::agent {
namespace {

constexpr std::array kTaskCountNames = {"client.allocs.running", "client.allocs.restart",
                                        "client.allocs.complete", "client.allocs.failed",
                                        "client.allocs.oom_killed"};
constexpr int64_t kTaskCountsKeptNs = 24 * 60 * kMinute;
constexpr size_t kTaskCountsMax = 4096;

// Returns the time of the last event for each of kTaskCountNames but the last, or 0 if there was none.
std::array<int64_t, kTaskCountNames.size() - 1> last_times(const model::TaskState& task) {
    const int64_t ended = task.state() == model::kTaskStateDead ? task.finished_at() : 0;
    return {task.started_at(), task.last_restart(), task.failed() ? 0 : ended, task.failed() ? ended : 0};
}

// Returns the OOM kills after `seen`, and advances it.
int64_t take_oom_kills(const model::TaskState& task, int64_t& seen) {
    int64_t count = 0;
    for (const auto& event : task.events()) {
        const auto kills = event.details().find(events::kOomKillsDetail);
        if (kills == event.details().end() || event.time() <= seen) continue;
        count += parse_int(kills->second).value_or(0);
        seen = event.time();
    }
    return count;
}

}  // namespace

void TaskCounts::observe(const model::Allocation& alloc, const model::Allocation& report,
                         const TaskLabels& labels) {
    // Count a periodic or dispatched job under its parent's ID. Otherwise each child job would create a new
    // metric series.
    const auto& job = alloc.job().parent_id().empty() ? alloc.job_id() : alloc.job().parent_id();
    const std::lock_guard lock(mutex_);
    if (seen_.size() >= prune_at_) prune();
    for (const auto& [name, task] : report.task_states()) {
        auto& seen = seen_[alloc.id()][name];
        auto& row = rows_[ports::with_label(labels.of(alloc, name), "job", job)];
        row.touched = mono_now();
        const auto times = last_times(task);
        for (size_t kind = 0; kind < times.size(); ++kind)
            if (std::exchange(seen[kind], times[kind]) != times[kind] && times[kind] >= began_)
                ++row.counts[kind];
        seen.back() = std::max(seen.back(), began_);
        row.counts.back() += take_oom_kills(task, seen.back());
    }
}

void TaskCounts::prune() {
    std::erase_if(seen_, [this](const auto& entry) { return !kept_(entry.first); });
    prune_at_ = 2 * seen_.size() + 256;
    int64_t oldest = mono_now() - kTaskCountsKeptNs;
    if (rows_.size() > kTaskCountsMax) {
        std::vector<int64_t> touched;
        for (const auto& entry : rows_) touched.push_back(entry.second.touched);
        std::ranges::sort(touched, std::greater<>());
        oldest = std::max(oldest, touched[kTaskCountsMax - 1]);
    }
    std::erase_if(rows_, [oldest](const auto& entry) { return entry.second.touched < oldest; });
}

void TaskCounts::write(const ports::MetricsScope& scope, cluster::MetricsResponse& out) {
    std::unique_lock lock(mutex_);
    const auto rows = rows_;
    lock.unlock();
    for (const auto& [labels, row] : rows) {
        if (!scope.jobs_of(labels.at("namespace"))) continue;
        for (size_t kind = 0; kind < row.counts.size(); ++kind)
            ports::add_counter(out, kTaskCountNames[kind], labels, row.counts[kind]);
    }
}

}  // namespace drover::agent
