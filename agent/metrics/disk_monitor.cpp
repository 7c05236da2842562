// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/disk_monitor.h"

#include <future>

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/log.h"
#include "model/isolation.h"

namespace drover::agent {
namespace {

constexpr std::chrono::seconds kFreeSpacePeriod{2};
constexpr int64_t kMeasurePeriodNs = kMinute;
constexpr int64_t kMeasureTimeoutNs = kMinute;  // for one allocation, so that a hung driver delays no other
constexpr int64_t kEvictionTimeoutNs = 2 * kMinute;  // its files stay while the servers are unreachable
constexpr double kRecoveryMargin = 1.2;              // keeps the node from flapping
constexpr size_t kReportedUsers = 3;

}  // namespace

const AllocRunner::DiskUse* choose_eviction(const DiskUses& uses) {
    const auto excess = [](const AllocRunner::DiskUse& use) -> uint64_t {
        const bool exceeds = use.isolation == Isolation::Baseline && use.used_bytes > use.size_bytes;
        return exceeds ? use.used_bytes - use.size_bytes : 0;
    };
    const auto worst = std::ranges::max_element(uses, {}, excess);
    return worst != uses.end() && excess(*worst) > 0 ? &*worst : nullptr;
}

DiskMonitor::DiskMonitor(std::vector<std::string> directories, AllocRegistry& registry,
                         std::function<void()> pressure_changed)
    : directories_(std::move(directories)),
      registry_(registry),
      pressure_changed_(std::move(pressure_changed)) {}

void DiskMonitor::start() {
    check_free_space();  // before the node registers
    thread_ = std::thread([this] { run(); });
}

void DiskMonitor::stop() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    stopped_.notify_one();
    if (thread_.joinable()) thread_.join();
}

void DiskMonitor::apply(model::Node& node) const {
    const std::lock_guard lock(mutex_);
    if (pressure_)
        (*node.mutable_attributes())[model::kDiskPressure] = "true";
    else
        node.mutable_attributes()->erase(model::kDiskPressure);
}

void DiskMonitor::report(model::NodeReport& report) const {
    const std::lock_guard lock(mutex_);
    report.set_full_disk(full_directory_);
    for (const auto& use : largest_) {
        auto& user = *report.add_disk_users();
        user.set_alloc_id(use.alloc_id);
        user.set_bytes(use.used_bytes);
    }
}

void DiskMonitor::run() {
    int64_t measured_at = mono_now();
    for (std::unique_lock lock(mutex_);
         !stopped_.wait_for(lock, kFreeSpacePeriod, [this] { return stopping_; });) {
        lock.unlock();
        if (check_free_space()) {
            registry_.collect_by_rules();
            relieve(measure(kSecond));
        } else if (mono_now() - measured_at >= kMeasurePeriodNs) {
            measure(kMeasurePeriodNs / 2);
            measured_at = mono_now();
        }
        lock.lock();
    }
}

// Returns true while a disk is nearly full.
bool DiskMonitor::check_free_space() {
    const bool before = pressure_;  // only this thread writes it
    const bool now = std::ranges::any_of(directories_, [&](const auto& dir) {
        return is_disk_nearly_full(dir, before ? kRecoveryMargin : 1);
    });
    const auto full = std::ranges::find_if(directories_, is_disk_full);
    {
        const std::lock_guard lock(mutex_);
        pressure_ = now;
        full_directory_ = full == directories_.end() ? "" : *full;
        if (!now) largest_.clear();
    }
    if (now == before) return now;
    log::warn("client", now ? "the disk is nearly full; accepting no new allocations"
                            : "the disk has free space again");
    pressure_changed_();
    return now;
}

// One at a time, to leave the disk to the tasks.
DiskUses DiskMonitor::measure(int64_t age_max_ns) {
    DiskUses uses;
    for (const auto& runner : registry_.all()) {
        const auto promise = std::make_shared<std::promise<AllocRunner::DiskUse>>();
        auto use = promise->get_future();
        run_on(runner->strand(), [runner, promise, age_max_ns] {
            runner->measure_disk(age_max_ns,
                                 [promise](const auto& measured) { promise->set_value(measured); });
        });
        for (const int64_t deadline = mono_now() + kMeasureTimeoutNs;
             mono_now() < deadline && registry_.find(runner->id());) {
            if (use.wait_for(std::chrono::milliseconds(100)) == std::future_status::ready) {
                uses.push_back(use.get());
                break;
            }
            if (const std::lock_guard lock(mutex_); stopping_) return {};
        }
    }
    return uses;
}

bool DiskMonitor::is_evicting() {
    if (!registry_.find(evicted_) || mono_now() - evicted_at_ns_ > kEvictionTimeoutNs) return false;
    static_cast<void>(registry_.collect(evicted_));  // fails until its tasks have ended
    return true;
}

void DiskMonitor::relieve(DiskUses uses) {
    std::ranges::sort(uses, std::greater(), &AllocRunner::DiskUse::used_bytes);
    {
        const std::lock_guard lock(mutex_);
        largest_.assign(uses.begin(),
                        uses.begin() + static_cast<ptrdiff_t>(std::min(uses.size(), kReportedUsers)));
    }
    // The last eviction may have freed enough during the measurement.
    if (is_evicting() || !check_free_space()) return;
    const auto* victim = choose_eviction(uses);
    const auto runner = victim ? registry_.find(victim->alloc_id) : nullptr;
    if (!runner) return;
    log::warn("client", "evicting an allocation that exceeds its disk size",
              {{"alloc_id", victim->alloc_id}, {"used_mb", victim->used_bytes >> 20}});
    evicted_ = victim->alloc_id;
    evicted_at_ns_ = mono_now();
    run_on(runner->strand(), [runner] { runner->evict_for_disk(); });
}

}  // namespace drover::agent
