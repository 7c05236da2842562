// SPDX-License-Identifier: Apache-2.0
// Sets up teams, people and GPUs. A team is a namespace with a quota of the same name.
#pragma once
#include "server-lite/state/state.h"
#include "tests/sim/generated/scenario.h"

namespace drover::server::sim::generated {

class Cluster;

// Of a management token. Only clusters with `people` enable ACLs; the others ignore it.
inline constexpr const char* kOperatorSecret = "00000000-0000-4000-8000-000000000001";

// Gives a node its GPUs, and the driver of the teams' jobs. `settings` describes the cluster.
void equip_node(model::Node& node, size_t number, const Step& settings);
void add_people(Cluster& cluster);
// Gives ann, and her teammate tom, Unix users in the namespace `default`. Only tom has no management token.
bool map_users(Cluster& cluster);
// Registers `changed` as `person`, without what admission added to the job, and checks that it stays its
// owner's.
bool edit_for_owner(Cluster& cluster, const std::string& person, model::Job changed);
bool add_team(Cluster& cluster, const Step& step);

// Returns the secret of the person's token, or the operator's.
std::string secret_of(const State& state, const std::string& person);
// Fills in a user's request: the namespace of its job, and the operator's token unless it has another.
void complete_request(google::protobuf::Message& request);

}  // namespace drover::server::sim::generated
