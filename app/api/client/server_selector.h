// SPDX-License-Identifier: Apache-2.0
// Finds a server of the pool that responds, for one request. A probe with a short timeout precedes the
// request, so a lost server costs seconds, and a write is rarely sent to one.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "api/client/server_pool.h"
#include "api/client/transport.h"

namespace drover::api {

class ServerSelector {
 public:
    ServerSelector(const AgentTransport& transport, ServerPool& pool) : transport_(transport), pool_(pool) {}

    struct Server {
        std::string origin;
        ServerContact contact;
    };
    // Returns a responsive server that it has not tried before, or nullopt. Needs no probe of a server that
    // has responded within `contact_age_ns`.
    std::optional<Server> next(int64_t contact_age_ns, int64_t deadline);
    // Returns the server to use if none has responded: one that may only be slow, or else `first`.
    std::string last_resort(const std::string& first) const { return slow_.empty() ? first : slow_; }

    // Returns true if the server does not respond, while another one does. Otherwise the fault may be this
    // machine's, and abandoning a request would not help. Thread-safe.
    bool is_lost(const std::string& origin, http::Canceller& canceller) const;
    int64_t probe_timeout_ns() const;

 private:
    Result<ServerContact> probe(const std::string& origin, Delivery delivery) const;

    const AgentTransport& transport_;
    ServerPool& pool_;
    std::vector<std::string> tried_;
    std::string slow_;
};

// Returns true if the response says that its server, or a proxy, cannot reach the cluster's leader.
bool is_unavailable(const HttpReply& reply);

}  // namespace drover::api
