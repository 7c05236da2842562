// SPDX-License-Identifier: Apache-2.0
// The retry and stale-read policy of the Vault and Consul clients.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"
#include "http/client.h"

namespace drover::agent {

// Maps an error response to a status code. Returns Unavailable if the server is sealed, rate-limiting,
// lagging or without a leader; PermissionDenied or InvalidArgument if it rejected the request; and Internal
// for any other server error.
Code classify_response(const http::Response& response);

// Returns whether a request that failed with `code` may succeed later. A starting task waits and retries
// after such an error.
bool is_transient(Code code);
// Whether a failed renewal proves that the credential is no longer valid. After any other error, the
// credential is kept and the renewal is retried.
bool is_revoked(Code code);

// Exponential backoff with jitter, so that rate-limited tasks do not retry in step.
class RetryBackoff {
 public:
    // Returns the next retry delay. `time_left_ns` is the remaining lifetime of the credential, if any. The
    // delay shrinks with it, so that the credential is still renewed if the server recovers shortly before
    // expiry.
    int64_t next(int64_t time_left_ns = 0);
    void reset() { limit_ns_ = 0; }

 private:
    int64_t limit_ns_ = 0;
};

// Whether a stale Consul read must be repeated on the leader: the server lags by more than `max_stale_ns`, or
// its data is older than `known_index`. Vault needs no such check, since it reports lag with status 412.
bool is_too_stale(const http::Response& response, int64_t max_stale_ns, uint64_t known_index);

}  // namespace drover::agent
