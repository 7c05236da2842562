// SPDX-License-Identifier: Apache-2.0
// Tracks the sockets that the listener has given to gRPC, which cannot close a single connection.
// Thread-safe.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "rpc/cluster_tls.h"

namespace drover::server {

class OpenConnections {
 public:
    void add(int fd);
    // Records the caller of an RPC. `address` is ClusterTls::address_of() that RPC.
    void identify(const std::string& address, const ports::PeerCertificate& certificate);
    void mark_refused(const std::string& address);
    // Closes the connections that were already refused at the previous call. The delay lets the peer receive
    // the reason.
    void close_refused(const ports::ClusterTls& tls);

 private:
    struct Connection {
        int fd = -1;  // owned by gRPC, which may have closed it
        ports::PeerCertificate certificate;
        bool refused = false, closing = false;
    };

    std::mutex mutex_;
    std::map<std::string, Connection> by_address_;
    std::map<int, std::string> addresses_;  // by descriptor, whose reuse bounds both maps
};

}  // namespace drover::server
