// SPDX-License-Identifier: Apache-2.0
// The transport for Raft messages. GrpcNetwork keeps one stream to each server, on the cluster RPC port.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "rpc/cluster_tls.h"
#include "server-lite/log/raft/message.h"

namespace grpc {
class Service;
}

namespace drover::server::raft {

class Network {
 public:
    // Receives a message and the sender's address. Called on any thread; must not block.
    using Receive = std::function<void(std::string address, Message message)>;

    virtual ~Network() = default;
    virtual void start(std::string own_address, Receive receive) = 0;
    // Never blocks. The message may be lost, since Raft retries.
    virtual void send(const std::string& address, Message message) = 0;
    virtual void stop() = 0;  // no message is delivered after this returns
};

class GrpcNetwork final : public Network {
 public:
    // Returns the identity of this server's log, or "". Messages from another log are dropped.
    using LogId = std::function<std::string()>;

    // With TLS, peers must present a server certificate for this region.
    explicit GrpcNetwork(
        std::shared_ptr<const ports::ClusterTls> tls = std::make_shared<ports::ClusterTls>(),
        std::string region = "global", LogId log_id = [] { return std::string(); });
    ~GrpcNetwork() override;
    // The service to register with the server's listener. The network must outlive that listener.
    grpc::Service& service();

    void start(std::string own_address, Receive receive) override;
    void send(const std::string& address, Message message) override;
    void stop() override;
    void disconnect(const std::string& address);  // until the next send()

 private:
    class Inbox;
    class Stream;
    const std::shared_ptr<const ports::ClusterTls> tls_;
    const std::string region_;
    const LogId log_id_;
    std::unique_ptr<Inbox> inbox_;
    std::mutex mutex_;
    std::string own_address_;
    bool stopped_ = false;
    std::map<std::string, std::shared_ptr<Stream>> streams_;  // by address
};

}  // namespace drover::server::raft
