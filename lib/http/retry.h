// SPDX-License-Identifier: Apache-2.0
// The policy for calls to outside services, such as registries, object storage and identity providers: which
// failures are retried, and after how long.
#pragma once
#include <cstdint>
#include <functional>
#include <optional>

#include "base/clock.h"
#include "http/client.h"

namespace drover::http {

struct RetryPolicy {
    int attempts_max = 6;  // in a row without progress
    // The delay doubles with each failure, and is shortened at random by up to a half.
    int64_t first_delay_ns = 250 * kMillisecond;
    int64_t delay_max_ns = 10 * kSecond;
    int64_t retry_after_max_ns = kMinute;  // if a service asks for a longer wait, the call fails at once
    int64_t deadline = kForever;           // on the monotonic clock; no wait extends beyond it
    // Called before each wait, for example to emit a task event.
    std::function<void(const Error& cause, int64_t delay_ns)> on_retry = {};
};

// Returns the wait that a Retry-After header asks for, in nanoseconds, or nullopt without a valid one.
std::optional<int64_t> retry_after(const Headers& headers, int64_t unix_now_ns);

// Paces the attempts of one operation.
//
//   for (Retrier retrier(policy, canceller);;) {
//       auto result = attempt();
//       if (result) return result;
//       DROVER_CHECK(retrier.wait(std::move(result).error()));
//   }
class Retrier {
 public:
    // `canceller` may be null.
    Retrier(RetryPolicy policy, const Canceller* canceller);

    // Waits until the next attempt is due. `headers` are those of the failed response, if there was one.
    // Returns `error` unless it has Retry::Yes and the policy allows another attempt, or Cancelled.
    Status wait(Error error, const Headers& headers = {});
    // Restores all attempts. Call it when a failed attempt has made progress, such as part of a download.
    void reset() { failures_ = 0; }

 private:
    RetryPolicy policy_;
    const Canceller* canceller_;
    int failures_ = 0;
};

struct ServiceCall {
    int64_t timeout_ns = 30 * kSecond;  // of each attempt
    uint64_t body_bytes_max = kBodyBytesMax;
    RetryPolicy retry = {};
};

// Sends a request that is safe to repeat, and retries network errors and the responses for which
// service_error() is transient. Returns any other response, whatever its status.
Result<Response> call_service(const Client& client, const Request& request, const ServiceCall& call = {});

}  // namespace drover::http
