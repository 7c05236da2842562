// SPDX-License-Identifier: Apache-2.0
// Awake: since when this server has listened without a break. While its process was stopped, or its host
// suspended, it heard nobody and told nobody anything: what had a deadline then counts from when it woke, as
// after a start. Whoever asks looks at the clock; a timer asks every second, so that a longer silence was a
// sleep.
#pragma once
#include <cstdint>
#include <mutex>

namespace drover::server {

class Runtime;

class SuspendDetector {
 public:
    explicit SuspendDetector(Runtime& runtime) : runtime_(runtime) {}
    int64_t since();  // unix ns
    // `running`: ns of a clock that counts suspended time too and is never set.
    int64_t since(int64_t running, int64_t unix_time);

 private:
    Runtime& runtime_;
    std::mutex mutex_;
    int64_t looked_ = 0, since_ = 0;
};

}  // namespace drover::server
