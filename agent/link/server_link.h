// SPDX-License-Identifier: Apache-2.0
// ServerLink: everything a client says to the servers and hears from them: registration, heartbeats, the list
// of its allocations, its updates of them. Owns no allocation; client.cpp does. Lives on a strand of its own;
// public members may be called from any thread; callbacks come on the link's strand. When no server is
// reachable it keeps trying, with growing pauses; tasks go on. Updates are kept until a server has
// acknowledged them, the newest of each allocation.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "model/heartbeat_timing.h"
#include "ports/cluster_port.h"

namespace boost::asio {
class io_context;
}
namespace drover::cluster {
class NodeUpdateServicesRequest;
class NodeUpdateServicesResponse;
}  // namespace drover::cluster
namespace drover::model {
class Allocation;
class Node;
class NodeReport;
class Prefetch;
}  // namespace drover::model

namespace drover::agent {

class NodeCredentials;

class ServerLink {
 public:
    struct Callbacks {
        std::function<std::shared_ptr<const model::Node>()>
            node;  // to register, complete with id and secret; any thread
        std::function<std::string()> cluster;  // whose allocations run here; empty: nobody's
        std::string region;                    // the servers' must be the same; empty: any
        std::string instance_id;               // see lib/model/node_instance.h
        std::function<void(const std::string& cluster_id)> registered;
        // Which of these (id -> AllocModifyIndex) are needed in full; then the same list with what was
        // fetched.
        std::function<std::vector<std::string>(const std::map<std::string, uint64_t>&)> wanted;
        std::function<void(const std::map<std::string, uint64_t>&, std::vector<model::Allocation>)> apply;
        std::function<void(const std::string& alloc_id, const std::string& client_status)> acknowledged;
        std::function<void(std::vector<std::string> servers)> servers;  // of a heartbeat's answer
        // They know this node, again or for the first time: what it has registered may be gone.
        std::function<void()> known;
        // Each second while a heartbeat is overdue, with how long it has been.
        std::function<void(int64_t ns)> silent;
        std::function<void()> volumes_wait;  // to be made or removed here
        NodeCredentials* credentials = nullptr;
        std::function<void(model::NodeReport&)> report = {};  // fills in a heartbeat's report
        std::function<void()> released = {};  // after each heartbeat, unless the cluster is on hold
        std::function<void(std::vector<model::Prefetch>)> prefetches = {};  // with each list of allocations
        // Called instead of `apply`, repeatedly, until the servers have the node's inventory.
        std::function<void(uint64_t restore_index)> restored = [](uint64_t) {};
        std::function<uint64_t()> highest_index = [] { return uint64_t{0}; };  // see NodeClientAllocsRequest
    };
    struct Timing {
        int64_t retry_min_ns = 250'000'000;
        int64_t retry_max_ns = model::kHeartbeatBackoffMaxNs;
        int64_t poll_wait_ns = 300'000'000'000;
        int64_t batch_min_ns = 2'000'000;    // another status that comes alone leaves after this
        int64_t batch_max_ns = 200'000'000;  // when only events are to tell; under load half of it
    };
    struct Figures {  // for `agent-info`
        bool registered = false;
        int64_t heartbeat_ttl_ns = 0;
        int64_t last_heartbeat_mono_ns = 0;
        std::vector<std::string> servers;
        bool has_unsent_updates = false;
    };

    ServerLink(boost::asio::io_context& io, ports::ClusterPort& cluster, Callbacks callbacks, Timing timing);
    ~ServerLink();  // stop()

    void start();
    // No callback after it returns, unless called from one.
    void stop();
    void node_changed();  // register again soon
    void update(std::unique_ptr<model::Allocation> update);
    // What this node's services are; `done` on the link's strand, unless it stops before.
    void update_services(cluster::NodeUpdateServicesRequest request,
                         std::function<void(Result<cluster::NodeUpdateServicesResponse>)> done);
    Figures figures() const;
    Status health() const;  // the result of the latest registration or heartbeat

 private:
    struct Impl;
    std::shared_ptr<Impl> impl_;
};

}  // namespace drover::agent
