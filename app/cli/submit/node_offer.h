// SPDX-License-Identifier: Apache-2.0
// What the servers say about the nodes that suit a run, and the run's size on whole nodes.
#pragma once
#include "api/client/client.h"
#include "cli/submit/run_spec.h"
#include "proto/cluster/runs.pb.h"

namespace drover::cli {

class NodeOffer {
 public:
    NodeOffer() = default;
    explicit NodeOffer(cluster::NodeSizesResponse response) : response_(std::move(response)) {}
    // Uses the run's placement and the kinds of its devices, but not its size. With `without_services`, the
    // sizes are what the run can wait for.
    static Result<NodeOffer> read(api::Client& client, const model::Namespace& ns, RunSpec spec,
                                  bool without_services);

    // Returns false for servers below feature level 5. Older ones would drop new settings without a word.
    bool servers_are_current() const;
    Status require_current_servers(std::string_view what) const;

    const auto& sizes() const { return response_.sizes(); }
    const auto& devices() const { return response_.devices(); }
    // Returns nothing if they are unknown.
    std::optional<std::vector<std::string>> device_types() const;
    // Returns the least memory of the nodes that have the run's cores and GPUs, or 0 if none does.
    int64_t least_memory_mb(const RunSpec& spec) const;
    // Returns why the nodes of today can never run it, or an empty string.
    std::string obstacle(const RunSpec& spec) const;
    // Enlarges the run to the most common size that holds it, and keeps it off nodes with more cores. A
    // `memory_mb` of 0 becomes all. Returns false if too few nodes hold it.
    bool take_whole_nodes(RunSpec& spec) const;
    // For nodes that differ: enlarges the run to the largest size that enough of them have at least.
    bool take_smallest_whole_node(RunSpec& spec) const;

 private:
    void read_devices_of_nodes(api::Client& client, const std::string& pool);
    int64_t count_nodes(const std::function<bool(const model::NodeSize&)>& counts) const;

    cluster::NodeSizesResponse response_;
    bool knows_devices_ = false;
};

}  // namespace drover::cli
