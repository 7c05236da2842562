// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/placement_obstacles.h"

#include "base/strings.h"
#include "model/shortages.h"

namespace drover::server {
namespace {

std::string exhaustion_text(const std::string& dimension) {
    if (model::label_kind(dimension) == model::LabelKind::Devices) return "not enough free devices";
    return dimension.find(' ') == std::string::npos ? "not enough " + dimension : dimension;
}

// Names the unhealthy drivers, which the filter label "missing drivers" includes. Omits their health
// descriptions, because those are shown only to tokens that may read nodes.
std::string filter_text(const model::AllocationMetric& metric, const std::string& label) {
    if (model::label_kind(label) != model::LabelKind::MissingDrivers) return label;
    std::vector<std::string> unhealthy;
    for (const auto& shortage : metric.shortages())
        if (model::shortage_kind(shortage) == model::ShortageKind::UnhealthyDriver)
            unhealthy.push_back("unhealthy " + shortage.what());
    if (unhealthy.empty()) return label;
    return fmt::format("{} (`drover job status` shows why)", join(unhealthy, " or "));
}

}  // namespace

std::string placement_obstacles(const model::AllocationMetric& metric) {
    if (!metric.shortages().empty() &&
        model::shortage_kind(metric.shortages(0)) == model::ShortageKind::Restore)
        return fmt::format("waiting since the restore for {}", fmt::join(metric.shortages(0).found(), ", "));
    for (const auto& shortage : metric.shortages())
        if (model::shortage_kind(shortage) == model::ShortageKind::QueueTurn) return shortage.found(0);
    std::vector<std::string> reasons;
    for (const auto& limit : metric.quota_exhausted()) reasons.push_back("quota limit reached: " + limit);
    for (const auto& [dimension, nodes] : metric.dimension_exhausted())
        reasons.push_back(exhaustion_text(dimension));
    // Constraints are the obstacle only if no node meets them.
    if (reasons.empty())
        for (const auto& [constraint, nodes] : metric.constraint_filtered())
            reasons.push_back(fmt::format("{} node{} excluded by {}", nodes, nodes == 1 ? "" : "s",
                                          filter_text(metric, constraint)));
    std::ranges::sort(reasons);
    for (const auto& shortage : metric.shortages())
        for (const auto& found : shortage.found())
            if (model::is_claimed_on_unavailable_node(found))
                return fmt::format(
                    "{} is {}. Bring that node back, or give up the data with `drover volume claim delete`",
                    shortage.what(), found);
    if (!reasons.empty()) return join(reasons, "; ");
    for (const auto& shortage : metric.shortages())
        if (metric.nodes_evaluated() == 0 && shortage.what().starts_with("datacenter "))
            return fmt::format("no eligible node is available in {}, only in {}", shortage.what(),
                               fmt::join(shortage.found(), ", "));
    return metric.nodes_evaluated() == 0 ? "no eligible node is available" : "not enough capacity";
}

}  // namespace drover::server
