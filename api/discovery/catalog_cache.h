// SPDX-License-Identifier: Apache-2.0
// Follower: keeps a copy of the cluster's catalogue by blocking reads, so that a question costs no RPC and is
// answered while no server is there. Who wants to hear of the next change waits here, not at the server.
// Thread-safe.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>

#include "api/discovery/catalog.h"

namespace boost::asio {
class io_context;
}
namespace drover::ports {
class CancelToken;
class ClusterPort;
}  // namespace drover::ports

namespace drover::discovery {

using CataloguePtr = std::shared_ptr<const Catalog>;

class Follower {
 public:
    // Both must outlive it. Threads run `io` until stop() has returned, and no longer when it is destroyed.
    Follower(boost::asio::io_context& io, ports::ClusterPort& cluster, std::string token, SearchPath path);
    ~Follower();
    void stop();  // asks nobody any more, and forgets who waits; nobody may come or cancel after it

    CataloguePtr now() const;  // null until the cluster has answered once

    struct Wait {
        uint64_t min_index = 0;                              // 0: what is known will do
        std::function<uint64_t(const Catalog&)> index_of;    // of what is waited for
        int64_t wait_ns = 0;
        std::shared_ptr<ports::CancelToken> cancel;
        // Called once, on any thread, unless `cancel` fires: with the first catalogue whose index is above
        // min_index, or what there is when the time is over (null: nothing yet). It must not block.
        std::function<void(CataloguePtr)> done;
    };
    void wait(Wait wait);

 private:
    class Impl;
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::discovery
