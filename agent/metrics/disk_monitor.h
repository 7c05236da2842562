// SPDX-License-Identifier: Apache-2.0
// Watches the agent's disks. While one is nearly full, the node takes no new work, reports its largest
// allocations, and evicts baseline allocations that exceed their size, one at a time. Thread-safe.
#pragma once
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "agent/alloc/alloc_registry.h"
#include "proto/model/agent_report.pb.h"

namespace drover::agent {

using DiskUses = std::vector<AllocRunner::DiskUse>;

// Returns the baseline allocation that is furthest above its size, or null.
const AllocRunner::DiskUse* choose_eviction(const DiskUses& uses);

class DiskMonitor {
 public:
    // `pressure_changed` is called on the monitor's thread. The registry's runners must outlive stop().
    DiskMonitor(std::vector<std::string> directories, AllocRegistry& registry,
                std::function<void()> pressure_changed);
    ~DiskMonitor() { stop(); }
    void start();
    void stop();

    // Neither of these touches a disk.
    void apply(model::Node& node) const;
    void report(model::NodeReport& report) const;

 private:
    void run();
    bool check_free_space();
    DiskUses measure(int64_t age_max_ns);
    void relieve(DiskUses uses);
    bool is_evicting();

    const std::vector<std::string> directories_;
    AllocRegistry& registry_;
    const std::function<void()> pressure_changed_;
    std::string evicted_;  // until its files are gone
    int64_t evicted_at_ns_ = 0;

    mutable std::mutex mutex_;  // guards the members below
    std::condition_variable stopped_;
    bool stopping_ = false;
    bool pressure_ = false;
    std::string full_directory_;
    DiskUses largest_;
    std::thread thread_;
};

}  // namespace drover::agent
