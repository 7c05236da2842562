// SPDX-License-Identifier: Apache-2.0
// Detects that the server's process was stopped or its host suspended. The server receives no heartbeats or
// updates during that time, so its deadlines restart when it resumes. A timer calls since() every second; a
// much longer gap between calls indicates a suspension. A step of the wall clock restarts the deadlines too.
#pragma once
#include <cstdint>
#include <mutex>
#include <optional>

namespace drover::server {

class Runtime;

class SuspendDetector {
 public:
    explicit SuspendDetector(Runtime& runtime) : runtime_(runtime) {}
    // Returns when the server started, last resumed or had its clock stepped, in Unix ns.
    int64_t since();
    // The same, with the current values of Runtime::running_now() and unix_now() supplied by the caller.
    int64_t since(int64_t running, int64_t unix_time);
    // Returns the time that has passed since the last step of the wall clock, if there was one.
    std::optional<int64_t> step_age();

 private:
    Runtime& runtime_;
    std::mutex mutex_;
    int64_t last_check_ = 0, since_ = 0;
    int64_t boot_time_ = 0;              // by the wall clock, at the last check
    std::optional<int64_t> stepped_at_;  // by Runtime::running_now()
};

}  // namespace drover::server
