// SPDX-License-Identifier: Apache-2.0
// Detects that the server's process was stopped or its host suspended. The server receives no heartbeats or
// updates during that time, so its deadlines restart when it resumes. A timer calls since() every second; a
// much longer gap between calls indicates a suspension.
#pragma once
#include <cstdint>
#include <mutex>

namespace drover::server {

class Runtime;

class SuspendDetector {
 public:
    explicit SuspendDetector(Runtime& runtime) : runtime_(runtime) {}
    int64_t since();  // returns when the server started or last resumed, in Unix ns
    // The same, with the current values of Runtime::running_now() and unix_now() supplied by the caller.
    int64_t since(int64_t running, int64_t unix_time);

 private:
    Runtime& runtime_;
    std::mutex mutex_;
    int64_t last_check_ = 0, since_ = 0;
};

}  // namespace drover::server
