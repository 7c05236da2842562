// SPDX-License-Identifier: Apache-2.0
// The servers that a client may use, in the order in which to try them. The clients of a command share one
// pool, so that only the first of them waits for a lost server. Thread-safe.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::api {

// Splits comma-separated URLs into their origins, which must all have the same scheme.
Result<std::vector<std::string>> parse_address_list(const std::string& text);
bool is_address_list(const std::string& text);

// A server's last response to a probe.
struct ServerContact {
    int64_t received_at = 0;  // monotonic
    int64_t server_time = 0;  // unix ns; 0 unless the server is known to accept request IDs
};

class ServerPool {
 public:
    struct Options {
        std::vector<std::string> configured;       // origins that are never removed; not empty
        std::vector<std::string> remembered = {};  // an earlier result of origins()
        // Whether to add the HTTPS servers that a server reports. They receive the token, so set this only if
        // TLS accepts nothing but the cluster's servers.
        bool learns = false;
        // Receives origins() after each change. It must not call the pool.
        std::function<void(const std::vector<std::string>&)> on_change = {};
    };
    explicit ServerPool(Options options);

    // Returns the origins, beginning with the one that responded last.
    std::vector<std::string> origins() const;
    std::optional<ServerContact> last_contact(const std::string& origin) const;

    // `reported` is the server's list of all servers; empty if it has not sent one.
    void record_response(const std::string& origin, ServerContact contact,
                         const std::vector<std::string>& reported);
    void record_failure(const std::string& origin);

 private:
    const Options options_;
    mutable std::mutex mutex_;
    std::vector<std::string> origins_;
    std::map<std::string, ServerContact> contacts_;
};

}  // namespace drover::api
