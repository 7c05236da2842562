// SPDX-License-Identifier: Apache-2.0
// ClusterTls: how agents and servers prove to one another who they are, on the port of the cluster RPC. Each
// side shows a certificate of the cluster's authority, with its role and region as a name, as Nomad's have
// it: server.REGION.nomad, client.REGION.nomad. One object for all connections of an agent, in and out;
// without `tls { rpc = true }` it lets everything pass in plaintext. Thread-safe.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace grpc {
class Channel;
class ChannelArguments;
class ServerContextBase;
class ServerCredentials;
class Status;
}  // namespace grpc
namespace drover::agentconfig {
class AgentConfig;
class Tls;
}  // namespace drover::agentconfig
namespace drover::tls {
class Identity;
}

namespace drover::ports {

class ClusterTls {
 public:
    ClusterTls() = default;  // plaintext
    // Before there are other threads, and any connection by gRPC: they all have the ciphers that this one
    // allows.
    static Result<std::shared_ptr<ClusterTls>> create(const agentconfig::AgentConfig& config);
    // The files again, for connections that begin from now on. After an error all is as it was.
    Status reload(const agentconfig::Tls& config);
    // Another number after each reload: channels of before show the old certificate.
    uint64_t edition() const;
    // For those who speak TLS elsewhere, as HTTP does; null when this agent has no certificate.
    std::shared_ptr<const tls::Identity> identity() const { return identity_; }
    // What an agent of that region (empty: this one) may be called by its certificate; nothing: whatever it
    // likes.
    std::vector<std::string> agent_names(const std::string& region) const;

    // --- calls to others

    // To a server of that region; others are refused.
    std::shared_ptr<grpc::Channel> connect(const std::string& address, const std::string& region,
                                           const grpc::ChannelArguments& arguments) const;
    // Of a call that failed because one side refuses the other: why, in words.
    static std::optional<std::string> refusal(const grpc::Status& status);

    // --- calls from others

    std::shared_ptr<grpc::ServerCredentials> credentials() const;  // null: plaintext is all there is
    bool accepts_plaintext() const { return !speaks_ || upgrade_; }
    bool checks_names() const { return checks_names_; }
    enum class AllowedPeers { Any, Federation, Servers };  // the servers of any region; those of this one
    // First of all for each call. What is refused is a line of the log here too.
    grpc::Status admit(const grpc::ServerContextBase& call, AllowedPeers whom) const;

    // A line of the log, but not the same one more than once a minute.
    void warn(std::string_view component, std::string_view message, const std::string& address,
              const std::string& why) const;

 private:
    Status judge(const grpc::ServerContextBase& call, AllowedPeers whom) const;

    std::shared_ptr<tls::Identity> identity_;  // null: no TLS is configured, here or for HTTP
    std::string region_;
    bool speaks_ = false;   // itself
    bool upgrade_ = false;  // others need not yet
    bool checks_names_ = true;
    mutable std::mutex mutex_;  // of the two below
    uint64_t edition_ = 0;
    mutable std::map<std::string, int64_t> warned_;
};

}  // namespace drover::ports
