// SPDX-License-Identifier: Apache-2.0
// A node's conditions: what does not work on it, and which work it therefore does not take. Placement, the
// queue, `health` and the CLI all read this one list. Pure.
//
// A client reports a condition as a node attribute, which servers of every version store, or through the
// health of a driver or device. Only this file knows those forms.
#pragma once
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "model/fwd.h"

namespace drover::model {

// A comment names the kind's subject, if it has one.
enum class ConditionKind {
    StateUnwritable,
    CheckFailing,
    DiskPressure,
    NoAddress,
    AddressGone,        // the IP address
    BridgeFailing,      // what was tried
    UserLookupFailing,  // a task's `user`, as the job has it
    VolumeUnavailable,  // a static volume's name, or a dynamic volume's ID
    VolumeReplaced,     // likewise
    DriverMissing,      // the driver
    DriverUnhealthy,    // likewise
    DeviceUnhealthy,    // the device's model and ID
    CdiMissing,         // the device group, as "vendor/type/name"
    GpusReleased,
    AdapterDown,  // the RDMA adapter
};

// The new work that a condition keeps off its node. No condition ends a running task.
enum class Withheld { Nothing, Everything, Ports, BridgeNetworks, User, Volume, Driver, Devices };

struct ConditionRule {
    const char* name;  // the kind of its problem in `drover health`
    Withheld withheld;
    bool critical;
    const char* label;   // counts the node as exhausted in an evaluation's metrics; may be null
    const char* clause;  // follows "node NAME"
};
const ConditionRule& rule_of(ConditionKind kind);
const ConditionRule* rule_with_label(std::string_view label);  // or null

struct NodeCondition {
    ConditionKind kind;
    std::string subject;
    std::string reason;  // in the words of the node or its plugin; may be empty

    const ConditionRule& rule() const { return rule_of(kind); }
    bool operator==(const NodeCondition&) const = default;
};
using NodeConditions = std::vector<NodeCondition>;

// These sort by kind, and then by subject. A stub has its devices only if its resources were requested.
NodeConditions conditions_of(const Node& node);
NodeConditions conditions_of(const NodeListStub& node);
// Returns the label of a condition that keeps all work off the node, or null. This is cheap.
const char* closing_condition(const Node& node);
// Returns true if the attribute reports a condition.
bool is_condition_attribute(std::string_view name, std::string_view value);

// Returns a sentence with the condition's effect and its reason.
std::string describe(const NodeCondition& condition);

// Returns true if the group needs what the condition withholds. Any volume or device counts.
bool may_withhold(const TaskGroup& group, const NodeCondition& condition);

// Returns the first condition that keeps the group off the whole node, or null. Volumes, drivers and devices
// are matched one by one, and an eviction may end disk pressure, so the scheduler handles those kinds itself.
const NodeCondition* find_withholding(const NodeConditions& conditions, const TaskGroup& group);

// These change the node's attributes, and so are not for the kinds of drivers, devices and adapters.
void add_condition(Node& node, const NodeCondition& condition);
void remove_conditions(Node& node, ConditionKind kind);

// Returns the node as it would be if all of its conditions had ended.
Node without_conditions(Node node);

// Returns the node's IP addresses at which the allocation has ports.
std::set<std::string> port_addresses(const Allocation& alloc);

}  // namespace drover::model
