// SPDX-License-Identifier: Apache-2.0
// A gRPC connection to one server, used by clients and for forwarding between servers. It calls methods such
// as "/drover.cluster.Job/Register" by descriptor, without generated stubs. Thread-safe.
#pragma once
#include <memory>
#include <mutex>
#include <string>

#include "ports/cluster_port.h"

namespace drover::ports {

class ClusterTls;

// gRPC metadata key: how many servers have forwarded the call.
inline constexpr const char* kHopsKey = "drover-hops";
// gRPC metadata key: the `log_lineage` of the last heartbeat response that the client received.
inline constexpr const char* kLineageKey = "drover-lineage";

class ServerChannel {
 public:
    // gRPC may let channels to the same server share one TCP connection.
    enum class Sharing { Allowed, Never };

    // `address` is the host:port of a server in `region`. Connects lazily.
    ServerChannel(std::string address, std::shared_ptr<const ClusterTls> tls, std::string region,
                  Sharing sharing = Sharing::Allowed);
    ~ServerChannel();  // does not cancel calls that are in flight
    const std::string& address() const { return address_; }

    // Like ClusterPort::call. Fails with Unavailable if the server is unreachable or has no leader, and with
    // DeadlineExceeded if it does not respond. In both cases the request may still have been applied.
    void call(const google::protobuf::MethodDescriptor& method,
              const std::shared_ptr<const google::protobuf::Message>& request, int hops,
              ClusterPort::Done done, const std::shared_ptr<CancelToken>& cancel,
              const std::string& lineage = "");

 private:
    struct Stub;
    std::shared_ptr<Stub> stub();

    const std::string address_;
    const std::shared_ptr<const ClusterTls> tls_;
    const std::string region_;
    const Sharing sharing_;
    std::mutex mutex_;
    std::shared_ptr<Stub> stub_;  // replaced after a certificate reload
};

}  // namespace drover::ports
