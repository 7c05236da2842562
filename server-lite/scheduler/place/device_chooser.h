// SPDX-License-Identifier: Apache-2.0
// Chooses the GPUs, other devices and reserved cores that a task group gets on one node. offer_hardware()
// searches the node's topology. Unless the job uses the spread algorithm, a share of a GPU goes where it
// strands the least capacity. NodeScorer compares nodes by the same measure. Pure.
#pragma once
#include <memory>
#include <optional>
#include <span>

#include "server-lite/scheduler/hardware/fragmentation.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"
#include "server-lite/scheduler/place/candidate_nodes.h"

namespace drover::server {

class DeviceChooser {
 public:
    // `need` is the CPU, memory and disk of one allocation of the group.
    DeviceChooser(const State& state, const model::Job& job, const model::TaskGroup& group,
                  const model::Comparable& need, const NodeCache& nodes);

    const HardwareRequest& request() const { return request_; }
    bool wants_hardware() const { return !request_.tasks.empty(); }  // devices or reserved cores
    bool wants_devices() const { return !request_.device_requests.empty(); }
    // These three decide which parts of a node's score count.
    bool wants_several() const { return wants_several_; }
    bool prefers_numa() const { return prefers_numa_; }
    double affinity_weights() const { return affinity_weights_; }

    // Returns the choice next to `usage`, or sets `lacks`. `used_after` includes the new allocation.
    std::optional<HardwareOffer> choose(const CandidateNode& node, const NodeUsage& usage,
                                        const model::Comparable& used_after, std::string& lacks) const;
    // Limits the choice to the GPUs that `use` has a share of. Null lifts the limit.
    void limit_to_gpus_of(const QuotaUse* use) { request_.only_gpus_of = use; }
    bool is_limited() const { return request_.only_gpus_of != nullptr; }

    // Returns how many of the node's free GPUs are unusable for the cluster's typical requests.
    double stranded(const CandidateNode& node, std::span<const int64_t> free_parts,
                    const model::Comparable& used) const;
    int64_t samples() const { return fragmentation().samples(); }  // the requests that stranded() considers

 private:
    Fragmentation& fragmentation() const;

    const State& state_;
    const model::Job& job_;
    const model::TaskGroup& group_;
    model::Comparable need_;
    bool spread_algorithm_;
    HardwareRequest request_;
    bool wants_several_ = false, prefers_numa_ = false;
    double affinity_weights_ = 0;
    mutable std::unique_ptr<Fragmentation> fragmentation_;
};

}  // namespace drover::server
