// SPDX-License-Identifier: Apache-2.0
// Which nodes can run a task group at all, and why not: datacenter, pool, constraints, drivers, networks,
// volumes, devices. Says nothing about room (fit.h) or quality (placer.h). Pure.
#pragma once
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server-lite/scheduler/hardware/constraints.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"
#include "server-lite/state/node_pools.h"
#include "server-lite/state/state.h"

namespace drover::server {

class Shortages;

inline constexpr char kMissingDevices[] = "missing devices";

bool glob_match(std::string_view pattern, std::string_view text);  // '*' stands for any text
bool in_datacenters(const model::Job& job, const model::Node& node);

// As people read it in metrics: "${attr.kernel.name} = windows".
std::string constraint_text(const model::Constraint& constraint);

// A constraint on what is different on each node of a class.
bool escapes_class(const model::Constraint& constraint);
// Same for nodes between which no constraint (that does not escape) can tell a difference.
std::string computed_class(const model::Node& node);

// All checks for one group of a job, with those that depend on the class alone done once a class.
class GroupFeasibility {
 public:
    // With a state, the namespace's isolation level applies, and VolumeMatch checks the volumes that it
    // knows.
    GroupFeasibility(const model::Job& job, const model::TaskGroup& group, const State* state = nullptr);
    // Empty when feasible, else the reason as metrics show it ("missing drivers", "${attr.x} = y", ...).
    const std::string& reason(const model::Node& node);
    // Like reason().empty(), for an allocation that was placed under `before` and is updated in place. It
    // keeps running while its drivers, device plugins, Vault or Consul are unavailable.
    bool allows_update(const model::Node& node, const GroupFeasibility& before) const;
    // Notes what the node has in place of what it lacks, for a reason that reason() gave for it.
    void explain(const std::string& reason, const model::Node& node, Shortages& lacking) const;
    bool same_for_a_kind() const;  // reason() is, for the nodes of one Roster::Kind
    bool escaped() const { return escaped_; }
    // Whether the class-wide checks pass; only for classes that reason() has seen.
    const std::unordered_map<std::string, std::string>& classes() const { return by_class_; }

 private:
    std::string class_reason(const model::Node& node) const;
    std::string isolation_reason(const model::Node& node) const;
    std::string node_reason(const model::Node& node) const;
    std::string network_or_volume_reason(const model::Node& node) const;
    std::vector<const model::Constraint*> constraints() const;

    const model::TaskGroup& group_;
    std::vector<const model::Constraint*> by_class_constraints_, by_node_constraints_;
    std::vector<std::string> drivers_;
    std::string daemon_option_;  // the first option of a docker task that needs a Docker daemon
    Isolation isolation_ = Isolation::Privileged;
    std::string refusal_;  // the first thing in the job that its namespace no longer allows
    HardwareRequest devices_;
    std::vector<const model::VolumeRequest*> volumes_;
    bool escaped_ = false;
    std::unordered_map<std::string, std::string> by_class_;
    std::string last_;
};

}  // namespace drover::server
