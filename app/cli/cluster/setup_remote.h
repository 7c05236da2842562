// SPDX-License-Identifier: Apache-2.0
// Reaches a cluster that is known only by a server's address and the fingerprint of its CA.
#pragma once
#include <chrono>
#include <string>
#include <thread>

#include "base/backoff.h"
#include "daemon/enrollment.h"

namespace drover::cli {

struct PinnedServer {
    daemon::AgentEndpoint endpoint;  // accepts only a server certificate from the pinned CA
    cluster::ClusterCAResponse ca;
};

// Converts HOST, HOST:PORT or an HTTPS URL to "https://HOST:PORT".
Result<std::string> parse_server_origin(const std::string& address);

// Fetches the CA with this fingerprint, and verifies the server against it. Sends no secret. Returns
// Unauthenticated if the server has no such CA.
Result<PinnedServer> connect_pinned(const std::string& origin, const std::string& fingerprint,
                                    const http::ProxyOptions& proxy = {});

// Returns the local IP address of a connection to the server, or "" if that fails.
std::string local_address_towards(const daemon::AgentEndpoint& server);

inline bool is_transient(const Error& error) {
    return error.code() == Code::Unavailable || error.code() == Code::DeadlineExceeded;
}

// Repeats an idempotent step for up to two minutes, to outlast an agent's start or an election.
template <class Step>
auto retry_while_unavailable(const Step& step) {
    const int64_t deadline = mono_now() + 2 * kMinute;
    for (Backoff backoff(50 * kMillisecond, kSecond);;) {
        auto result = step();
        if (result || !is_transient(result.error()) || mono_now() > deadline) return result;
        std::this_thread::sleep_for(std::chrono::nanoseconds(backoff.next()));
    }
}

// Adds the next step to the error of the first request to a server.
Error with_server_advice(Error error);

}  // namespace drover::cli
