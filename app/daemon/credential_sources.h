// SPDX-License-Identifier: Apache-2.0
// The ways in which a running agent can get a certificate. All requests block.
#pragma once
#include <memory>
#include <mutex>

#include "daemon/enrollment.h"

namespace drover::agent {
class RemoteCluster;
}
namespace drover::server {
class JoinableServer;
struct ServerOptions;
}  // namespace drover::server

namespace drover::daemon {

// The parts of an agent that renewal uses. They must outlive it.
struct EnrolledAgent {
    agentconfig::AgentConfig config;
    std::shared_ptr<const tls::Identity> identity;
    agent::RemoteCluster* remote = nullptr;    // null if the agent runs a server
    server::JoinableServer* server = nullptr;  // this and the next are null if it does not
    std::shared_ptr<const server::ServerOptions> server_options;
};

// Thread-safe.
class CredentialSources {
 public:
    CredentialSources(const EnrolledAgent& parts, http::Canceller& canceller)
        : agent_(parts), canceller_(canceller) {}

    // Returns the HTTPS addresses of all other servers that the agent has heard of, the likeliest first.
    std::vector<std::string> addresses() const;
    void set_discovered(std::vector<std::string> found);

    Result<IssuedCredentials> ask(const std::string& address) const;
    // These three need a server in this agent. The first goes through it to the leader, the second uses the
    // CA in its state, and the third its copy of the CA on disk.
    Result<IssuedCredentials> ask_own_server() const;
    Result<IssuedCredentials> sign_from_state() const;
    Result<IssuedCredentials> sign_locally() const;

 private:
    Result<IssuedCredentials> call_own_server(std::string_view method, PreparedEnrollment prepared) const;
    int64_t timeout_ns() const;

    const EnrolledAgent& agent_;
    http::Canceller& canceller_;
    mutable std::mutex mutex_;
    std::vector<std::string> discovered_;  // RPC or gossip addresses from auto-join
};

}  // namespace drover::daemon
