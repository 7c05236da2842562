// SPDX-License-Identifier: Apache-2.0
// Mutual TLS for cluster RPC. Each side presents a certificate from the cluster's CA, named after its role
// and region as in Nomad: server.REGION.nomad or client.REGION.nomad. One object serves all of an agent's
// incoming and outgoing connections. Without `tls { rpc = true }`, they use plaintext. Thread-safe.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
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

// What a verified certificate says about its machine.
struct PeerCertificate {
    std::string machine_name;   // see tls/machine_name.h; empty if it has none
    bool local_server = false;  // the cluster CA issued it to a server of this region
};

class ClusterTls {
 public:
    ClusterTls() = default;  // creates an instance with TLS disabled
    // Call before starting threads or gRPC connections: it sets gRPC's process-wide cipher suites.
    static Result<std::shared_ptr<ClusterTls>> create(const agentconfig::AgentConfig& config);
    // Reloads the certificate files for new connections. Changes nothing on error.
    Status reload(const agentconfig::Tls& config);
    // Like reload(), for PEM text that is in no file.
    Status replace(std::string ca, std::string certificate, std::string key);
    // Increases with each reload. Channels from an earlier generation still present the old certificate.
    uint64_t generation() const;
    // Returns the certificates for other TLS users such as HTTP, or null if none are configured.
    std::shared_ptr<const tls::Identity> identity() const { return identity_; }
    // Returns the certificate names that servers and clients of `region` must have. An empty `region` means
    // this agent's region. Returns an empty list if name verification is disabled.
    std::vector<std::string> agent_names(const std::string& region) const;

    std::string machine_name() const;  // of this agent's certificate; empty if it has none

    // Sets a further condition for peers, in both directions. Once this returns, the previous one is not
    // running.
    using Check = std::function<Status(const PeerCertificate&)>;
    void set_check(Check condition);
    // Applies that condition. Calls that last must repeat it, since its result can change.
    Status check(const PeerCertificate& peer) const { return check_->run(peer); }

    // --- outgoing connections

    // Opens a channel that accepts only a server of `region`.
    std::shared_ptr<grpc::Channel> connect(const std::string& address, const std::string& region,
                                           const grpc::ChannelArguments& arguments) const;
    // Returns the reason if an RPC failed because either side rejected the other's TLS setup or certificate.
    static std::optional<std::string> refusal(const grpc::Status& status);

    // --- incoming connections

    std::shared_ptr<grpc::ServerCredentials> credentials() const;  // null if TLS is disabled
    bool accepts_plaintext() const { return !enabled_ || upgrade_; }
    bool checks_names() const { return checks_names_; }
    // The peers that may call an RPC. `Servers` allows the servers of this region. `Federation` allows the
    // servers of all regions. `Any` allows all servers and the clients of this region.
    enum class AllowedPeers { Any, Federation, Servers };
    // Authenticates the peer; call it first for each RPC. Logs rejections.
    grpc::Status admit(const grpc::ServerContextBase& call, AllowedPeers allowed) const;
    PeerCertificate certificate_of(const grpc::ServerContextBase& call) const;
    static std::string address_of(const grpc::ServerContextBase& call);  // HOST:PORT, without brackets

    // Logs a warning, at most once a minute for each address and reason.
    void warn(std::string_view component, std::string_view message, const std::string& address,
              const std::string& why) const;

 private:
    // Shared with channels, which can outlive this object.
    struct SharedCheck {
        Status run(const PeerCertificate& peer);
        std::shared_mutex mutex;
        Check condition;
    };

    Status authenticate(const grpc::ServerContextBase& call, AllowedPeers allowed) const;

    std::shared_ptr<tls::Identity> identity_;  // null if neither RPC nor HTTP uses TLS
    std::string region_;
    bool enabled_ = false;  // the `tls.rpc` setting
    bool upgrade_ = false;  // tls.rpc_upgrade_mode: also accept plaintext
    bool checks_names_ = true;
    const std::shared_ptr<SharedCheck> check_ = std::make_shared<SharedCheck>();
    mutable std::mutex mutex_;  // guards the members below
    mutable std::optional<uint64_t> machine_name_generation_;
    mutable std::string machine_name_;
    uint64_t generation_ = 0;
    mutable std::map<std::string, int64_t> warned_;
};

}  // namespace drover::ports
