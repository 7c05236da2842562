// SPDX-License-Identifier: Apache-2.0
// The rules of service lookups that servers and their callers share.
//
// After a restore, the servers' instances on a node are out of date until that node returns. A caller that
// repeats a lookup keeps the instances that it last saw on such nodes.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::cluster {
class ServiceInstancesRequest;
class ServiceInstancesResponse;
class ServiceListResponse;
}  // namespace drover::cluster

namespace drover::model {

class ServiceRegistration;

// The metadata key of an instance whose node has fallen silent.
inline constexpr const char* kNodeSilentMeta = "drover-node-silent";

// Implements `choose=N|KEY` by rendezvous hashing: keeps the N instances with the lowest hash of key and ID.
// A key's selection therefore changes little when instances come and go.
Status choose_instances(const std::string& choose, std::vector<const ServiceRegistration*>& instances);

// Marks the request as the successor of one that returned `previous`.
void continue_lookup(const cluster::ServiceInstancesResponse& previous,
                     cluster::ServiceInstancesRequest& request);
// Adds the previous instances on awaited nodes to the response, in the servers' order.
void keep_awaited_instances(const cluster::ServiceInstancesResponse& previous, const std::string& choose,
                            cluster::ServiceInstancesResponse& response);
// Adds the previous service names to an incomplete list.
void keep_awaited_services(const cluster::ServiceListResponse& previous,
                           cluster::ServiceListResponse& response);

// How long a blocking query may wait after a response that nodes are missing from. A node's return does not
// always change the query's index.
inline constexpr int64_t kAwaitedNodesPollNs = 10'000'000'000;

}  // namespace drover::model
