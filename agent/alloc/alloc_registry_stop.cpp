// SPDX-License-Identifier: Apache-2.0
// What AllocRegistry does when the agent stops: leave the tasks running, interrupt them, or remove them.
#include <future>
#include <thread>

#include "agent/alloc/alloc_registry.h"
#include "agent/common/shutdown_limits.h"
#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {

// Waits until each runner has cancelled its driver calls. If the io_context has stopped, they are idle.
void AllocRegistry::detach_all() {
    std::vector<std::future<void>> detached;
    {
        const Lock lock(mutex_);
        if (std::exchange(detached_, true)) return;
        closing_ = true;
        for (auto& [id, entry] : entries_) {
            const auto done = std::make_shared<std::promise<void>>();
            detached.push_back(done->get_future());
            run_on(entry.runner->strand(), [runner = entry.runner, done] {
                runner->detach();
                done->set_value();
            });
        }
    }
    const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(2);
    for (const auto& one : detached) one.wait_until(until);
}

void AllocRegistry::begin_shutdown() {
    request_stop(Role::Workload, Urgency::Orderly);
}

bool AllocRegistry::finish_shutdown(const ShutdownLimits& limits) {
    const int64_t began = mono_now();
    bool stopped = false;
    for (const auto& [urgency, until_ns] :
         {std::pair(Urgency::Orderly, limits.delays_ns), std::pair(Urgency::SkipDelays, limits.order_ns),
          std::pair(Urgency::AllAtOnce, limits.workloads_ns)}) {
        request_stop(Role::Workload, urgency);
        stopped = await_stop(Role::Workload, began + until_ns);
        if (stopped) break;
    }
    request_stop(Role::StoragePlugin, Urgency::SkipDelays);
    return await_stop(Role::StoragePlugin, began + limits.total_ns) && stopped;
}

void AllocRegistry::request_stop(Role role, Urgency urgency) {
    const Lock lock(mutex_);
    shutting_down_ = true;
    for (const auto& [id, entry] : entries_)
        if (entry.role() == role)
            run_on(entry.runner->strand(),
                   [runner = entry.runner, urgency] { runner->stop_for_shutdown(urgency); });
}

bool AllocRegistry::await_stop(Role role, int64_t deadline_mono_ns) const {
    const auto has_stopped = [role](const auto& one) {
        return one.second.role() != role || one.second.runner->stopped_for_shutdown();
    };
    for (; mono_now() < deadline_mono_ns; std::this_thread::sleep_for(std::chrono::milliseconds(10)))
        if (const Lock lock(mutex_); std::ranges::all_of(entries_, has_stopped)) return true;
    return false;
}

bool AllocRegistry::destroy_all(int64_t timeout_ns) {
    {
        Lock lock(mutex_);
        list_.clear();
        closing_ = true;
        for (auto& [id, entry] : entries_)
            if (!entry.mounts_for_others) destroy(entry);
    }
    const int64_t until = mono_now() + timeout_ns;
    while (mono_now() < until) {
        {
            Lock lock(mutex_);
            if (entries_.empty() && deps_.tasks.reaper->abandoned().empty()) return true;
            // Storage plugins go when they have unmounted the others' volumes, or half of the time is over.
            if (mono_now() > until - timeout_ns / 2 ||
                std::ranges::all_of(entries_, [](const auto& one) { return one.second.mounts_for_others; }))
                for (auto& [id, entry] : entries_) destroy(entry);
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    for (const auto& task_id : deps_.tasks.reaper->abandoned())
        log::error("client", "a task was not removed and may still run; remove it by hand",
                   {{"task_id", task_id}});
    return false;
}

}  // namespace drover::agent
