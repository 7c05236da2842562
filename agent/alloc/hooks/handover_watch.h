// SPDX-License-Identifier: Apache-2.0
// HandoverWatch: follows an allocation's model::Handover on the servers with blocking queries, and retries
// for as long as they are unreachable. Lives on the allocation's strand; destroying it ends the watch.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/alloc/hooks/hooks.h"
#include "ports/cluster_port.h"

namespace drover::agent {

class HandoverWatch : public std::enable_shared_from_this<HandoverWatch> {
 public:
    using Seen = std::function<void(const model::Allocation&)>;

    HandoverWatch(AllocControl& control, ports::ClusterPort& cluster, std::string node_secret);
    ~HandoverWatch();

    // Calls `seen` once with the servers' view of the allocation. The first call queries without blocking.
    // Later calls wait up to `wait_ns` for a change to this allocation or, if `other` is not empty, to the
    // allocation with that ID.
    void next(const std::string& other, int64_t wait_ns, const Seen& seen);

 private:
    AllocControl& control_;
    ports::ClusterPort& cluster_;
    const std::string node_secret_;
    const std::shared_ptr<WayBack> way_back_;
    std::shared_ptr<ports::CancelToken> cancel_;
    boost::asio::steady_timer retry_timer_;
    uint64_t index_ = 0;
};

}  // namespace drover::agent
