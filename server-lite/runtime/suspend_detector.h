// SPDX-License-Identifier: Apache-2.0
// Tracks since when this server has run without interruption. While its process is stopped or its host
// suspended, it receives no heartbeats or updates, so deadlines restart when it resumes. A timer calls
// since() every second; a much longer gap between calls indicates a suspension.
#pragma once
#include <cstdint>
#include <mutex>

namespace drover::server {

class Runtime;

class SuspendDetector {
 public:
    explicit SuspendDetector(Runtime& runtime) : runtime_(runtime) {}
    int64_t since();  // time of the start or last resume, in Unix ns
    // `running` is a reading of Runtime::running_now().
    int64_t since(int64_t running, int64_t unix_time);

 private:
    Runtime& runtime_;
    std::mutex mutex_;
    int64_t last_check_ = 0, since_ = 0;
};

}  // namespace drover::server
