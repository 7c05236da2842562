// SPDX-License-Identifier: Apache-2.0
// ServerChannel: the cluster RPC of one server, over gRPC. Bytes on the wire: method
// "/drover.cluster.Job/Register", protobuf both ways, no generated stubs. Used by agents (agent/link,
// which chooses among servers) and between servers (the door of server-lite). Thread-safe.
#pragma once
#include <memory>
#include <mutex>
#include <string>

#include "ports/cluster_port.h"

namespace drover::ports {

class ClusterTls;

// What a server says that knows of no leader, and clients match. Another server may know more.
inline constexpr std::string_view kNoLeader = "No cluster leader";

// In the metadata of a call: how many servers have passed it on.
inline constexpr const char* kHopsKey = "drover-hops";

class ServerChannel {
 public:
    // host:port, of a server of the region; connects when first needed.
    ServerChannel(std::string address, std::shared_ptr<const ClusterTls> tls, std::string region);
    ~ServerChannel();  // calls under way go on
    const std::string& address() const { return address_; }

    // As ClusterPort::call. Unavailable: the server cannot be reached or has no leader, and
    // DeadlineExceeded: it does not answer; in both cases the call may have been done all the same.
    void call(const google::protobuf::MethodDescriptor& method,
              const std::shared_ptr<const google::protobuf::Message>& request, int hops,
              ClusterPort::Done done, const std::shared_ptr<CancelToken>& cancel);

 private:
    struct Stub;
    std::shared_ptr<Stub> stub();

    const std::string address_;
    const std::shared_ptr<const ClusterTls> tls_;
    const std::string region_;
    std::mutex mutex_;
    std::shared_ptr<Stub> stub_;  // another one when the certificates have been replaced
};

}  // namespace drover::ports
