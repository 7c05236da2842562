// SPDX-License-Identifier: Apache-2.0
// Watches the agent's disks. While one is nearly full, the node takes no new work, reports its largest
// allocations and volumes, and evicts the allocations that cause it, one at a time. Thread-safe.
#pragma once
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "agent/alloc/alloc_registry.h"
#include "agent/metrics/disk_eviction.h"
#include "agent/metrics/volume_meter.h"
#include "proto/model/agent_report.pb.h"

namespace drover::agent {

class DiskMonitor {
 public:
    // `pressure_changed` is called on the monitor's thread. The registry's runners must outlive stop().
    DiskMonitor(std::vector<std::string> directories, std::string alloc_dir, AllocRegistry& registry,
                std::function<void()> pressure_changed);
    ~DiskMonitor() { stop(); }
    void start(VolumeMeter::List volumes);
    void stop();

    // Neither of these touches a disk.
    void apply(model::Node& node) const;
    void report(model::NodeReport& report) const;

 private:
    void run();
    std::vector<DiskShortage> check_free_space();
    DiskUses measure(int64_t age_max_ns);
    void find_largest(const DiskShortage& shortage, const DiskUses& uses);
    void relieve(const DiskUses& uses);
    bool is_evicting();

    const std::vector<std::string> directories_;
    const std::string alloc_dir_;
    AllocRegistry& registry_;
    const std::function<void()> pressure_changed_;
    VolumeMeter::List volumes_;
    std::optional<VolumeMeter> meter_;  // while a disk is nearly full
    std::string evicted_;               // until its files are gone
    int64_t evicted_at_ns_ = 0;

    mutable std::mutex mutex_;  // guards the members below
    std::condition_variable stopped_;
    bool stopping_ = false;
    bool pressure_ = false;
    std::string full_directory_;
    bool short_of_inodes_ = false;
    std::vector<model::NodeReport::DiskUser> largest_;
    std::thread thread_;
};

}  // namespace drover::agent
