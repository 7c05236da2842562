// SPDX-License-Identifier: Apache-2.0
// How the servers of a cluster reach one another's logs. GrpcNetwork is the real one: a stream to each
// server, on the port of the cluster RPC.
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
    // Where the sender can be answered, and what it says. Called on any thread; must not block.
    using Receive = std::function<void(std::string address, Message message)>;

    virtual ~Network() = default;
    virtual void start(std::string own_address, Receive receive) = 0;
    // Never blocks. The message arrives, or it is lost: Raft asks again.
    virtual void send(const std::string& address, Message message) = 0;
    virtual void stop() = 0;  // nothing is received any more when it returns
};

class GrpcNetwork final : public Network {
 public:
    // Among servers of the region only, as far as certificates tell.
    explicit GrpcNetwork(std::shared_ptr<const ports::ClusterTls> tls = std::make_shared<ports::ClusterTls>(),
                         std::string region = "global");
    ~GrpcNetwork() override;
    // For the server's listener; ends after it.
    grpc::Service& service();

    void start(std::string own_address, Receive receive) override;
    void send(const std::string& address, Message message) override;
    void stop() override;

 private:
    class Inbox;
    class Stream;
    const std::shared_ptr<const ports::ClusterTls> tls_;
    const std::string region_;
    std::unique_ptr<Inbox> inbox_;
    std::mutex mutex_;
    std::string own_address_;
    bool stopped_ = false;
    std::map<std::string, std::shared_ptr<Stream>> streams_;  // by address
};

}  // namespace drover::server::raft
