// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/gang_topology.h"

#include "model/gangs.h"
#include "server-lite/scheduler/feasible.h"

namespace drover::server {
namespace {

std::optional<std::string> topology_value(const std::string& attribute, const model::Node& node) {
    if (attribute.empty()) return "";
    auto value = resolve_target(attribute, node);
    return value && !value->empty() ? value : std::nullopt;
}

}  // namespace

std::optional<std::string> required_domain(const model::Job& job, const model::TaskGroup& group,
                                           const model::Node& node) {
    return topology_value(model::gang_policy(job, group.gang()).required_topology(), node);
}

}  // namespace drover::server
