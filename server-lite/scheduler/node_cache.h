// SPDX-License-Identifier: Apache-2.0
// Roster: what every evaluation wants to know of every node, in one array. A node's message is spread over
// many cache lines, and reading 10,000 of them takes longer than placing 1,000 allocations. Used by Placer.
#pragma once
#include <string>
#include <vector>

#include "server-lite/scheduler/hardware.h"

namespace drover::server {

struct NodeCache {
    struct Entry {
        NodePtr node;
        std::string_view id;
        model::Comparable available;
        int64_t allocs_max = 0;
        size_t kind = 0;
        std::shared_ptr<const Hardware> hardware;
    };
    // Nodes of one kind have the same class, datacenter, pool, readiness, healthy drivers and modes of
    // networks, as many healthy devices that are shared alike, and all or none has a default address.
    struct Kind {
        std::string key;
        const model::Node* sample = nullptr;
        int64_t nodes = 0;
    };
    Table<NodePtr> of;           // the nodes that it was made of
    std::vector<Entry> entries;  // in the order of their ids
    std::vector<Kind> kinds;
};

// Depends on the state alone. Each thread remembers its last one, and reads only the nodes that have changed
// since.
std::shared_ptr<const NodeCache> node_cache_of(const State& state);

}  // namespace drover::server
