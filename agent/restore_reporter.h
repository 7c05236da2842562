// SPDX-License-Identifier: Apache-2.0
// Sends the node's inventory to servers that have restored a snapshot, and afterwards keeps their list of
// kept allocations current. It does not retry: ServerLink calls it again. Thread-safe.
#pragma once
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "agent/alloc/alloc_registry.h"
#include "agent/storage/volumes/host_volumes.h"

namespace drover::agent {

class RestoreReporter {
 public:
    // The arguments must outlive the threads of `io` and `pool`. `merged` is called when the servers have
    // accepted a full inventory.
    RestoreReporter(boost::asio::io_context& io, boost::asio::thread_pool& pool, ports::ClusterPort& cluster,
                    const Identity& identity, AllocRegistry& registry, const HostVolumes& volumes,
                    std::function<void()> merged);
    ~RestoreReporter() { way_back_->close(); }

    void report(uint64_t restore_index);
    void refresh();  // reports the kept allocations if they have changed

 private:
    void send(uint64_t restore_index);

    const std::shared_ptr<WayBack> way_back_;
    boost::asio::thread_pool& pool_;
    ports::ClusterPort& cluster_;
    const std::string node_id_, secret_id_;
    AllocRegistry& registry_;
    const HostVolumes& volumes_;
    const std::function<void()> merged_;
    std::atomic<bool> busy_ = false;
    std::optional<std::string> reported_;  // a summary of the last report; guarded by busy_
};

}  // namespace drover::agent
