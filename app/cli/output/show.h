// SPDX-License-Identifier: Apache-2.0
// Text blocks that several verbs share: allocations, deployments, placement failures. Pure.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "model/fwd.h"

namespace google::protobuf {
template <class>
class RepeatedPtrField;
}
namespace drover::model {
class AllocationMetric;
class Deployment;
class DeviceGroupStats;
class Evaluation;
class NodeDeviceResource;
class PeriodicConfig;
}  // namespace drover::model

namespace drover::cli {

struct ShowOptions {
    bool verbose = false;
    int64_t now_ns = 0;
    bool with_index = false;   // adds a column to the allocations of a batch job that has several
    bool names_nodes = false;  // in place of their IDs
};

// The Allocations table of job, eval and node status; newest first. "No allocations placed" when empty.
std::string allocs_table(const std::vector<model::AllocationListStub>& allocs, const ShowOptions& options,
                         bool with_node_name = true);

// The key/value block and the Deployed table.
std::string deployment_text(const model::Deployment& deployment, const ShowOptions& options,
                            std::string_view bold_deployed);

std::string deployed_table(const model::Deployment& deployment);

// Newest first. "No deployments found" when empty.
std::string deployments_table(const std::vector<model::Deployment>& deployments, size_t length);

// One "* ..." line per reason, each behind `prefix`. With `scores` the table of node scores follows.
std::string metrics_text(const model::AllocationMetric& metrics, bool scores, std::string_view prefix);

// When a periodic job is due, in its time zone: `2026-11-21T09:30:00+01:00 (19m41s from now)`
std::string next_launch_text(const model::PeriodicConfig& periodic, int64_t now_ns);

// The best nodes, the best first, with each part of their scores.
std::string scores_table(const model::AllocationMetric& metrics);
// Describes how a placement changed the stranded GPU capacity of its node.
std::string fragmentation_text(const model::AllocationMetric& metrics);

// `waiting for additional capacity to place remainder`, or for its quota.
std::string waits_for(const model::Evaluation& eval);

// `Task Group "g" (failed to place 2 allocations):`
std::string failed_group_title(std::string_view group, const model::AllocationMetric& metrics);

// A line for each device, "vendor/type/name[id]" and what its plugin says in short; of `devices`, those
// without figures too. Empty when there is none.
std::string devices_table(const google::protobuf::RepeatedPtrField<model::DeviceGroupStats>& stats,
                          const google::protobuf::RepeatedPtrField<model::NodeDeviceResource>& devices);

// A block for each group of devices: what jobs can ask for as ${device.attr.NAME}. Empty when there is none.
std::string device_attributes(const google::protobuf::RepeatedPtrField<model::NodeDeviceResource>& devices);

}  // namespace drover::cli
