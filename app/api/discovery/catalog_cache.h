// SPDX-License-Identifier: Apache-2.0
// Caches the cluster's catalog using blocking queries, so that lookups need no RPC and survive a server
// outage. Clients' blocking queries wait here instead of on a server. Thread-safe.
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

using CatalogPtr = std::shared_ptr<const Catalog>;

class CatalogCache {
 public:
    // `io` and `cluster` must outlive the cache. `io` must run until stop() returns, and be stopped before
    // the cache is destroyed.
    CatalogCache(boost::asio::io_context& io, ports::ClusterPort& cluster, std::string token,
                 SearchPath path);
    ~CatalogCache();
    void stop();  // cancels the RPCs and drops all waiters; do not add or cancel waits afterwards

    CatalogPtr current() const;  // null until the first successful read

    struct Wait {
        // The wait ends when the index of the watched data exceeds this value. With 0, it ends as soon as a
        // catalog is available.
        uint64_t min_index = 0;
        std::function<uint64_t(const Catalog&)> index_of;  // returns the index of the watched data
        int64_t wait_ns = 0;
        std::shared_ptr<ports::CancelToken> cancel;
        // Called once on any thread, unless cancelled, and must not block. Receives the first catalog whose
        // index exceeds min_index or, on timeout, the current one, which may be null.
        std::function<void(CatalogPtr)> done;
    };
    void wait(Wait wait);

 private:
    class Impl;
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::discovery
