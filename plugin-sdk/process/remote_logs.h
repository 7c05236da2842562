// SPDX-License-Identifier: Apache-2.0
// Copies a remote task's output to its log FIFOs, and stores how far it got.
#pragma once
#include <array>
#include <atomic>
#include <functional>
#include <mutex>
#include <string>

#include "base/fd.h"
#include "drover/remote_driver.h"

namespace drover::sdk::detail {

// Thread-safe. The offsets are stored after each write and are not synced, so a crash can repeat some output,
// but loses none.
class RemoteLogs {
 public:
    using Read = std::function<Result<std::string>(RemoteLog log, uint64_t offset)>;
    using Paths = std::array<std::string, 2>;  // by RemoteLog

    explicit RemoteLogs(std::string offsets_file) : offsets_file_(std::move(offsets_file)) {}

    // Copies both logs until `read` has no more, and returns true, or until the time is over.
    Result<bool> copy(const Paths& paths, const Read& read, int64_t duration_ns);
    // Deletes the stored offsets and prevents further copies. Does not wait for a copy in progress.
    void erase();

    // Consecutive failed copies while the task was running, and after its exit.
    std::atomic<int> failures = 0, final_failures = 0;

 private:
    Status write(size_t log, const std::string& path, std::string_view bytes, int64_t deadline_ns);
    void store_offsets();

    const std::string offsets_file_;
    std::timed_mutex copy_mutex_;  // guards the next three members
    bool loaded_ = false;
    std::array<uint64_t, 2> offsets_ = {};
    std::array<UniqueFd, 2> outputs_;  // stay open, because Nomad stops reading when the writer closes
    std::mutex file_mutex_;            // orders the writes and the deletion of the file
    std::atomic<bool> disabled_ = false;
};

}  // namespace drover::sdk::detail
