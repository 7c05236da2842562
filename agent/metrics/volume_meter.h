// SPDX-License-Identifier: Apache-2.0
// Measures the volumes that drover created, in the background, because a large one takes minutes. For one
// thread.
#pragma once
#include <atomic>
#include <functional>
#include <future>
#include <map>
#include <string>
#include <vector>

#include "base/disk_usage.h"
#include "proto/model/host_volume.pb.h"

namespace drover::agent {

// Returns the device of the path's file system, or 0. Does not ask a file server for attributes.
uint64_t device_of(const std::string& path);

class VolumeMeter {
 public:
    using List = std::function<std::vector<model::HostVolume>()>;
    using Usage = std::map<std::string, FileUsage>;  // by volume ID

    // Measures the volumes of the mkdir plugin that are on `device`. Calls `list` on another thread.
    VolumeMeter(List list, uint64_t device) : list_(std::move(list)), device_(device) {}
    ~VolumeMeter() { cancelled_ = true; }

    uint64_t device() const { return device_; }
    // Returns the latest result, and starts a measurement if one is due.
    const Usage& poll();

 private:
    Usage measure();

    const List list_;
    const uint64_t device_;
    Usage latest_;
    std::atomic<int64_t> due_ns_ = 0;
    std::atomic<bool> cancelled_ = false;
    std::future<Usage> running_;  // destroyed first, because its thread uses the other members
};

}  // namespace drover::agent
