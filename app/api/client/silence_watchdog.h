// SPDX-License-Identifier: Apache-2.0
// Cancels a request whose server is gone. A machine that loses power closes no connection, and silence alone
// proves nothing during a blocking query, so a thread probes the server whenever the request is silent.
#pragma once
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>

#include "http/canceller.h"

namespace drover::api {

class SilenceWatchdog {
 public:
    // Runs on the watchdog's thread. Its requests must use the canceller, which ends them with the watchdog.
    using IsLost = std::function<bool(http::Canceller&)>;
    SilenceWatchdog(int64_t silence_ns, IsLost is_lost);
    ~SilenceWatchdog();
    SilenceWatchdog(const SilenceWatchdog&) = delete;
    SilenceWatchdog& operator=(const SilenceWatchdog&) = delete;

    // For the watched request.
    http::Canceller& canceller() { return request_; }
    void record_progress();

 private:
    void run();

    const int64_t silence_ns_;
    const IsLost is_lost_;
    http::Canceller request_, probes_;
    std::mutex mutex_;
    std::condition_variable stopping_;
    bool stopped_ = false;
    int64_t silent_since_;
    std::thread thread_;
};

}  // namespace drover::api
