// SPDX-License-Identifier: Apache-2.0
// What every route may use: the options (ports and hooks), the pools, and the counters of this server.
// One per HttpServer, outlives all exchanges.
#pragma once
#include <atomic>
#include <condition_variable>
#include <mutex>

#include "api/server/http_server.h"
#include "api/server/rate_limiter.h"
#include "api/tunnel/slow_dials.h"
#include "base/byte_semaphore.h"
#include "base/thread_pool.h"

namespace drover::api {

struct Services {
    explicit Services(HttpOptions options_in)
        : options(std::move(options_in)),
          blocking({.threads_max = kBlockingThreadsMax, .queue_max = kQueuedCallsMax}),
          streams({.threads_max = kStreamThreadsMax, .queue_max = 0}),
          readers({.threads_max = kReadThreadsMax,
                   .queue_max = static_cast<size_t>(options.limits.connections_max)}) {}

    const HttpOptions options;
    ThreadPool blocking;
    ThreadPool streams;
    ThreadPool readers;  // of what body_pump sends: at most one job for each connection
    RateLimiter rate_limiter{options.limits.requests_per_client_max};
    SlowDials slow_dials;
    ByteSemaphore request_bodies{options.limits.request_bodies_bytes_max};
    ByteSemaphore response_bodies{options.limits.response_bodies_bytes_max};
    std::atomic<uint64_t> requests{0};
    std::atomic<uint64_t> errors{0};
    std::atomic<int64_t> connections{0};
    std::atomic<bool> open{!options.access_control};  // as the servers have said last
    std::atomic<int64_t> open_until_ns{0};            // mono: no need to ask them again before that

    // Exchanges alive; stop() waits until there are none.
    std::mutex mutex;
    std::condition_variable changed;
    int64_t exchanges = 0;
};

}  // namespace drover::api
