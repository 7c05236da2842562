// SPDX-License-Identifier: Apache-2.0
// Reads and checks what `cluster federate` stores about other regions.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Both are empty if this region is not federated.
cmd::StoredFederation stored_federation(const State& state);
std::string federated_trust_bundle(const State& state);

// Adds or replaces a region. Fails if it is invalid, or if another cluster has its name.
Status put_region(cmd::StoredFederation& federation, const cluster::FederatedRegion& region);
// Replaces all regions with the authoritative region's list, which must begin with that region.
Status adopt_regions(cmd::StoredFederation& federation, const std::string& own_region,
                     const google::protobuf::RepeatedPtrField<cluster::FederatedRegion>& regions);

}  // namespace drover::server
