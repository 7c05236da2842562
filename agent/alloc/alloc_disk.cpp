// SPDX-License-Identifier: Apache-2.0
// Measures an allocation's disk use: its directory, and what the drivers store for its tasks.
#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/alloc_runner.h"
#include "agent/task/events.h"
#include "base/clock.h"
#include "model/status.h"

namespace drover::agent {

int64_t AllocRunner::disk_size_mb() const {
    const auto* group = model::find_group(alloc_->job(), alloc_->task_group());
    return std::max(alloc_->allocated_resources().shared().disk_mb(),
                    group ? group->ephemeral_disk().size_mb() : 0);
}

AllocRunner::DiskUse AllocRunner::disk_use() const {
    return {id_, directory_usage_, driver_usage_, static_cast<uint64_t>(disk_size_mb()) << 20,
            required_isolation(alloc_->isolation())};
}

void AllocRunner::measure_disk(int64_t age_max_ns, std::function<void(const DiskUse&)> done) {
    constexpr int64_t kRestFactor = 10;  // measuring takes at most a tenth of the time
    const bool is_recent =
        disk_measured_at_ns_ != 0 &&
        mono_now() - disk_measured_at_ns_ < std::max(age_max_ns, kRestFactor * disk_measuring_ns_);
    // The files of an allocation that has ended no longer change.
    const bool is_final = terminal() && disk_measured_at_ns_ != 0 &&
                          mono_now() - disk_measured_at_ns_ < unix_now() - terminal_at_ns();
    if (is_recent || is_final || detached_) return done(disk_use());
    disk_waiters_.push_back(std::move(done));
    if (disk_waiters_.size() == 1) start_measuring_disk();
}

void AllocRunner::start_measuring_disk() {
    const auto sum = std::make_shared<DiskUse>();
    auto finish = on_strand([sum, began = mono_now()](AllocRunner& self) {
        self.directory_usage_ = sum->directory;
        self.driver_usage_ = sum->drivers;
        self.disk_bytes_ = (sum->directory + sum->drivers).bytes;
        self.disk_measured_at_ns_ = mono_now();
        self.disk_measuring_ns_ = self.disk_measured_at_ns_ - began;
        for (const auto& done : std::exchange(self.disk_waiters_, {})) done(self.disk_use());
    });
    // Finishes when the last part has dropped its reference.
    const std::shared_ptr<void> parts(nullptr, [finish](void*) mutable { finish(); });
    run_on(deps_.removal_pool, [dir = dir_, sum, parts] { sum->directory = dir.usage(); });
    if (disk_use().isolation == Isolation::Restricted) return;  // its file system holds everything
    for (const auto& [name, task] : tasks_)
        task->stats().disk_usage([sum, parts](sdk::TaskStorage stored) {
            sum->drivers = sum->drivers + FileUsage{stored.bytes, stored.inodes};
        });
}

void AllocRunner::evict_for_disk(const std::string& reason) {
    if (terminal() || detached_) return;
    auto event = events::disk_exceeded(unix_now(), reason);
    event.set_fails_task(true);
    for (auto& [name, task] : tasks_) task->input(task_event::Kill{{event}, true});
    evaluate_soon();
}

}  // namespace drover::agent
