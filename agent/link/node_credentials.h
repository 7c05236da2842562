// SPDX-License-Identifier: Apache-2.0
// The introduction token and signed identity that a client presents when it registers. The servers require
// them only from a node that is new to its node pool, so a failure here never affects tasks. Thread-safe.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "agent/common/identity.h"
#include "agent/common/strand.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::agent {

class NodeCredentials {
 public:
    // This object must not be destroyed until `io` has stopped.
    NodeCredentials(boost::asio::io_context& io, ports::ClusterPort& cluster, Identity node,
                    const std::string& state_dir, const std::string& intro_token);
    ~NodeCredentials();

    // Adds the introduction token and node identity to a registration request. Rereads the token file each
    // time, so that a rejected client picks up a new token without a restart.
    void add_to(cluster::NodeRegisterRequest& request) const;
    // Renews the node identity when it is due. A node without an identity requests one here only if
    // `required` is true.
    void on_heartbeat(bool required);

    // These wait for the servers: do not call them on a thread of `io`.
    Status renew();
    Result<std::string> claims_json();

 private:
    void fetch(std::function<void(Status)> done);
    Status store(const std::string& token);
    std::string identity() const;

    ports::ClusterPort& cluster_;
    const Identity node_;
    const std::string intro_token_, intro_path_, identity_path_;
    const std::shared_ptr<WayBack> way_back_;

    mutable std::mutex mutex_;
    std::string identity_;
    // The monotonic time at which to renew the node identity. The initial 0 forces a renewal when the agent
    // starts, because the node pool may have changed.
    int64_t renew_at_ns_ = 0;
};

}  // namespace drover::agent
