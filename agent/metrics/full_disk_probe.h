// SPDX-License-Identifier: Apache-2.0
// Remembers which of the agent's directories is on a full file system, so that a heartbeat can report it
// without touching a disk. Thread-safe.
#pragma once
#include <algorithm>
#include <atomic>
#include <string>
#include <vector>

#include "base/disk_space.h"

namespace drover::agent {

class FullDiskProbe {
 public:
    explicit FullDiskProbe(std::vector<std::string> directories) : directories_(std::move(directories)) {}

    void check() {  // blocking
        const auto found = std::ranges::find_if(directories_, is_disk_full);
        full_ = found == directories_.end() ? nullptr : &*found;
    }
    // Returns the first directory that was full at the last check(), or an empty string.
    std::string full_directory() const {
        const auto* directory = full_.load();
        return directory ? *directory : std::string();
    }

 private:
    const std::vector<std::string> directories_;
    std::atomic<const std::string*> full_ = nullptr;
};

}  // namespace drover::agent
