// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/device_chooser.h"

#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

// Returns the memory of the cluster's smallest device that matches `option`, or 0 if that is unknown.
int64_t smallest_matching_mb(const HardwareRequest::Option& option, const NodeCache& nodes) {
    int64_t smallest = 0;
    for (const auto& kind : nodes.kinds)
        for (const auto& group : kind.sample->node_resources().devices())
            if (const int64_t size = device_memory_mb(group);
                size > 0 &&
                share_of(option, group, size, model::parent_group(kind.sample->node_resources(), group)))
                smallest = smallest == 0 ? size : std::min(smallest, size);
    return smallest;
}

}  // namespace

DeviceChooser::DeviceChooser(const State& state, const model::Job& job, const model::TaskGroup& group,
                             const model::Comparable& need, const NodeCache& nodes)
    : state_(state),
      job_(job),
      group_(group),
      need_(need),
      spread_algorithm_(uses_spread_algorithm(state, job)),
      request_(HardwareRequest::of(group)) {
    request_.tenant = {job.namespace_(), isolation_of(state, job.namespace_()) != Isolation::Privileged};
    request_.records_device_model = has(state, Feature::DeviceModel);
    for (const auto& task : request_.tasks) prefers_numa_ |= task.numa == HardwareRequest::Numa::Prefer;
    for (auto& devices : request_.device_requests) {
        wants_several_ |= request_.tasks[devices.task].info->resources().devices_size() > 1;
        double weights = 0;
        for (auto& option : devices.options) {
            option.avoids_mps = request_.tenant.isolated;  // MPS clients share files
            option.smallest_mb = smallest_matching_mb(option, nodes);
            weights = std::max(weights, device_affinity_weight(*option.request));
            wants_several_ |= device_count(*option.request) > 1;
        }
        affinity_weights_ += weights;
    }
}

std::optional<HardwareOffer> DeviceChooser::choose(const CandidateNode& node, const NodeUsage& usage,
                                                   const model::Comparable& used_after,
                                                   std::string& lacks) const {
    if (spread_algorithm_) return offer_hardware(request_, *node.hardware, usage, &lacks);
    const auto cost = [&](std::span<const int64_t> free_parts) {
        return stranded(node, free_parts, used_after);
    };
    return offer_hardware(request_, *node.hardware, usage, &lacks, std::cref(cost));
}

double DeviceChooser::stranded(const CandidateNode& node, std::span<const int64_t> free_parts,
                               const model::Comparable& used) const {
    return fragmentation().stranded(*node.hardware, free_parts, node.available, used);
}

// Built on first use, so that clusters without GPUs do not pay for it.
Fragmentation& DeviceChooser::fragmentation() const {
    if (!fragmentation_) {
        // The group counts as one more sample, since it may be the first of its kind.
        auto mix = state_.request_mix;
        count_requests(mix, job_, group_, node_cache_of(state_)->accelerator_types, need_, 1);
        fragmentation_ = std::make_unique<Fragmentation>(mix, job_.node_pool());
    }
    return *fragmentation_;
}

}  // namespace drover::server
