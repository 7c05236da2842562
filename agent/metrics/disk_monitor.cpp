// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/disk_monitor.h"

#include <future>

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/log.h"
#include "model/node_conditions.h"

namespace drover::agent {
namespace {

constexpr std::chrono::seconds kFreeSpacePeriod{2};
constexpr int64_t kMeasurePeriodNs = kMinute;
constexpr int64_t kMeasureTimeoutNs = kMinute;  // for one allocation, so that a hung driver delays no other
constexpr int64_t kEvictionTimeoutNs = 2 * kMinute;  // its files stay while the servers are unreachable
constexpr size_t kReportedUsers = 3;

}  // namespace

DiskMonitor::DiskMonitor(std::vector<std::string> directories, std::string alloc_dir, AllocRegistry& registry,
                         std::function<void()> pressure_changed)
    : directories_(std::move(directories)),
      alloc_dir_(std::move(alloc_dir)),
      registry_(registry),
      pressure_changed_(std::move(pressure_changed)) {}

void DiskMonitor::start(VolumeMeter::List volumes) {
    volumes_ = std::move(volumes);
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
    meter_.reset();
}

void DiskMonitor::apply(model::Node& node) const {
    const std::lock_guard lock(mutex_);
    model::remove_conditions(node, model::ConditionKind::DiskPressure);
    if (pressure_) model::add_condition(node, {model::ConditionKind::DiskPressure, "", "true"});
}

void DiskMonitor::report(model::NodeReport& report) const {
    const std::lock_guard lock(mutex_);
    report.set_full_disk(full_directory_);
    report.set_short_of_inodes(short_of_inodes_);
    for (const auto& user : largest_) *report.add_disk_users() = user;
}

void DiskMonitor::run() {
    int64_t measured_at = mono_now();
    for (std::unique_lock lock(mutex_);
         !stopped_.wait_for(lock, kFreeSpacePeriod, [this] { return stopping_; });) {
        lock.unlock();
        if (const auto shortages = check_free_space(); !shortages.empty()) {
            registry_.collect_by_rules();
            const auto uses = measure(kSecond);
            find_largest(shortages.front(), uses);
            relieve(uses);
        } else if (mono_now() - measured_at >= kMeasurePeriodNs) {
            measure(kMeasurePeriodNs / 2);
            measured_at = mono_now();
        }
        lock.lock();
    }
}

std::vector<DiskShortage> DiskMonitor::check_free_space() {
    const bool before = pressure_;  // only this thread writes it
    std::vector<DiskShortage> shortages;
    for (const auto& dir : directories_) {
        const auto space = read_disk_space(dir);
        for (const bool of_inodes : {false, true})
            if ((of_inodes ? space.inodes : space.bytes).missing(before ? kRecoveryMargin : 1) > 0)
                shortages.push_back(
                    {space, of_inodes, device_of(dir) == device_of(alloc_dir_), device_of(dir)});
    }
    const bool now = !shortages.empty();
    if (!now) meter_.reset();
    const auto full = std::ranges::find_if(directories_, is_disk_full);
    {
        const std::lock_guard lock(mutex_);
        pressure_ = now;
        short_of_inodes_ = now && shortages.front().of_inodes;
        full_directory_ = full == directories_.end() ? "" : *full;
        if (!now) largest_.clear();
    }
    if (now == before) return shortages;
    log::warn("client", now ? "the disk is nearly full; accepting no new allocations"
                            : "the disk has free space again");
    pressure_changed_();
    return shortages;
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

void DiskMonitor::find_largest(const DiskShortage& shortage, const DiskUses& uses) {
    std::vector<model::NodeReport::DiskUser> users;
    const auto add = [&](FileUsage usage) -> auto& {
        auto& user = users.emplace_back();
        user.set_bytes(usage.bytes);
        user.set_inodes(usage.inodes);
        return user;
    };
    for (const auto& use : uses) add(shortage.part_of(use)).set_alloc_id(use.alloc_id);
    if (!meter_ || meter_->device() != shortage.device) meter_.emplace(volumes_, shortage.device);
    for (const auto& [id, usage] : meter_->poll()) add(usage).set_volume_id(id);
    std::ranges::sort(users, std::greater(), [&](const auto& user) {
        return shortage.amount({user.bytes(), user.inodes()});
    });
    uint64_t others = shortage.supply().total - shortage.supply().available;
    for (const auto& user : users) others -= std::min(others, shortage.amount({user.bytes(), user.inodes()}));
    users.resize(std::min(users.size(), kReportedUsers));
    add(shortage.of_inodes ? FileUsage{0, others} : FileUsage{others, 0});  // without an ID
    const std::lock_guard lock(mutex_);
    largest_ = std::move(users);
}

void DiskMonitor::relieve(const DiskUses& uses) {
    if (is_evicting()) return;
    // The last eviction may have freed enough during the measurement.
    for (const auto& shortage : check_free_space()) {
        const auto victim = choose_eviction(shortage, uses);
        const auto runner = victim ? registry_.find(victim->alloc_id) : nullptr;
        if (!victim || !runner) continue;
        log::warn("client", "evicting an allocation that exceeds its disk size",
                  {{"alloc_id", victim->alloc_id}, {"reason", victim->reason}});
        evicted_ = victim->alloc_id;
        evicted_at_ns_ = mono_now();
        return run_on(runner->strand(),
                      [runner, reason = victim->reason] { runner->evict_for_disk(reason); });
    }
}

}  // namespace drover::agent
