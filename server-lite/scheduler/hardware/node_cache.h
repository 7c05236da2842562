// SPDX-License-Identifier: Apache-2.0
// A compact array of the node data that every evaluation needs. A node's protobuf message spans many cache
// lines, so reading 10,000 of them takes longer than placing 1,000 allocations. Used by Placer.
#pragma once
#include <string>
#include <vector>

#include "model/device_model.h"
#include "model/node_conditions.h"
#include "server-lite/scheduler/hardware/hardware.h"

namespace drover::server {

struct NodeCache {
    struct Entry {
        NodePtr node;
        std::string_view id;
        model::Comparable available;
        int64_t allocs_max = 0;
        size_t kind = 0;
        std::shared_ptr<const Hardware> hardware;
        bool has_gpus = false;  // saves reading `hardware`
        bool has_maintenance = false;
        bool disk_pressure = false;
        // Those that can keep a group off the whole node, and lost addresses. Null if there are none.
        std::shared_ptr<const model::NodeConditions> conditions = nullptr;
    };
    // Nodes of one kind agree in class, datacenter, pool, readiness, healthy drivers, network modes, the
    // number and sharing of healthy devices, and whether they have a default address.
    struct Kind {
        std::string key;
        const model::Node* sample = nullptr;
        int64_t nodes = 0;
    };
    Table<NodePtr> of;           // the node table that this was built from
    std::vector<Entry> entries;  // sorted by node ID
    std::vector<Kind> kinds;
    model::AcceleratorTypes accelerator_types;
    // For each model of accelerator, the fewest devices that a card with it has. It is above 1 for MIG
    // instances.
    std::map<DeviceModel, int> devices_per_card;
};

// Returns the cache for the nodes in `state`. Each thread keeps its last result, and rereads only the nodes
// that have changed since.
std::shared_ptr<const NodeCache> node_cache_of(const State& state);

}  // namespace drover::server
