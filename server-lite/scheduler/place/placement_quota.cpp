// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/placement_quota.h"

namespace drover::server {

QuotaDemand PlacementQuota::demand(const PlaceRequest& request, const PlaceOption* option) const {
    QuotaDemand out{state_, job_, request.rest_of_gang};
    out.replaces = request.replaces;
    if (option)
        out.placed = QuotaUse(option->resources, option->node->id());
    else
        ++out.unplaced[request.group];
    return out;
}

Claim PlacementQuota::claim(const PlaceRequest& request, const model::Node& node) const {
    if (!headroom_.has_guarantee()) return {};
    auto needed = demand(request);
    needed.node = &node;
    return headroom_.claim(needed);
}

Claim PlacementQuota::claim(const PlaceRequest& request, const PlaceOption& option) const {
    return headroom_.claim(demand(request, &option));
}

}  // namespace drover::server
