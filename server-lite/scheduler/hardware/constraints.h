// SPDX-License-Identifier: Apache-2.0
// Resolves a job's references to node attributes, and evaluates constraints and affinities on them. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>

#include "proto/model/model.pb.h"

namespace drover::server {

// The value that "${attr.kernel.name}" and the like stand for on the node; a text without "${" is itself.
// Empty optional: not found.
std::optional<std::string> resolve_target(std::string_view target, const model::Node& node);

// The address whose ports a host network ("public", "${meta.network}") stands for: its first one, as Nomad
// takes it. A task that binds every address of the host would collide on the others too, so a taken port is
// not offered on a second one. Empty: none.
std::string address_of(const model::Node& node, const std::string& host_network);

// One comparison. distinct_hosts and distinct_property are always true here (node_fit.cpp looks at other
// allocations).
bool check_constraint(std::string_view operand, const std::optional<std::string>& left,
                      const std::optional<std::string>& right);
bool check_constraint(const model::Constraint& constraint, const model::Node& node);
bool check_affinity(const model::Affinity& affinity, const model::Node& node);

}  // namespace drover::server
