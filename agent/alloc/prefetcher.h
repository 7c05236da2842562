// SPDX-License-Identifier: Apache-2.0
// Performs the servers' prefetch requests, which pull an update's images while the old allocation still runs,
// and shows their status in that allocation's task events. It stores nothing: the servers list a request
// until they have its result, so a restarted agent repeats it.
#pragma once
#include "agent/alloc/alloc_registry.h"
#include "ports/cluster_port.h"

namespace drover::agent {

// Destroy it only after the io_context has stopped.
class Prefetcher {
 public:
    Prefetcher(const AllocRunner::Deps& deps, const AllocRegistry& registry, ports::ClusterPort& cluster);
    ~Prefetcher();
    Prefetcher(const Prefetcher&) = delete;
    Prefetcher& operator=(const Prefetcher&) = delete;

    // Takes the complete list of requests that concern this node. Thread-safe.
    void sync(std::vector<model::Prefetch> requests);

 private:
    struct Entry;
    using Step = void (Prefetcher::*)(Entry&);
    // Returns a callback for any thread. It runs `then` on the strand, if the request is still listed.
    Done<void> resume(const Entry& entry, std::function<void(Entry&, const Status&)> then);
    void retry(Entry& entry, Step step);
    void update(const model::Prefetch& request);
    void pull(Entry& entry);
    void pulled(Entry& entry, const std::string& task, const Status& status);
    void report(Entry& entry);
    void show(const model::Prefetch& request, const std::string& message) const;

    const AllocRunner::Deps& deps_;
    const AllocRegistry& registry_;
    ports::ClusterPort& cluster_;
    Strand strand_;
    std::shared_ptr<WayBack> way_back_;
    std::map<std::string, std::shared_ptr<Entry>> entries_;  // by the replacement's ID
};

}  // namespace drover::agent
