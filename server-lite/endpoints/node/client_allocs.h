// SPDX-License-Identifier: Apache-2.0
// Serializes an allocation with everything that its client needs to run it.
#pragma once
#include "server-lite/endpoints/node/placement_proofs.h"
#include "server-lite/state/state.h"

namespace drover::server {

// A response stops adding allocations at this size. Each allocation includes its whole job, and gRPC messages
// are limited to 64 MiB.
inline constexpr size_t kClientAllocsBytes = 8 << 20;

// Returns the allocation and its job as a serialized model::Allocation. The handover data, which describes
// the allocation's chain of replacements, and the placement proof are included only if `caller_node_id` is
// the allocation's node. Pass an empty ID if the caller is not a node.
std::string client_alloc(const State& state, const AllocRecord& record, std::string_view caller_node_id,
                         const PlacementProofs& proofs, int64_t now);

// Lists the prefetches on the node and those for its allocations. The ones that it must perform include
// their job, up to kClientAllocsBytes; the others get theirs as earlier ones finish.
void list_prefetches(const State& state, const std::string& node_id,
                     google::protobuf::RepeatedPtrField<model::Prefetch>& out);

}  // namespace drover::server
