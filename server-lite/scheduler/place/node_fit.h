// SPDX-License-Identifier: Apache-2.0
// Decides whether one more allocation of a group fits on a feasible node. The first check that fails is the
// reason in the placement metrics, so ports, devices and capacity are checked in Nomad's order. Pure.
#pragma once
#include <optional>
#include <string>

#include "server-lite/scheduler/place/group_view.h"

namespace drover::server {

// Why a node cannot take an allocation. Decisions read the kind; the label is for the metrics.
struct Misfit {
    enum class Kind {
        None,
        Infeasible,  // a constraint, a driver or the topology domain excludes the node for the whole plan
        Filtered,    // a volume, or the place of the job's other allocations, excludes it
        DistinctProperty,  // like Filtered, with one label per property value
        Ports,
        Exhausted,  // any other lack of capacity, or a temporary fault
    };
    Kind kind = Kind::None;
    std::string label = {};

    explicit operator bool() const { return kind != Kind::None; }
    bool is_infeasible() const { return kind == Kind::Infeasible; }
    // Returns true if the metrics count the node as filtered rather than exhausted. Preemption cannot help.
    bool is_filter() const {
        return is_infeasible() || kind == Kind::Filtered || kind == Kind::DistinctProperty;
    }
};

struct NodeFit {
    Misfit misfit;
    std::optional<HardwareOffer> hardware = {};  // if the group asks for cores or devices
};

// Checks the group against `usage`, which may differ from the node's own. `updated` is an allocation that is
// updated in place: it keeps its devices, and its volumes even if their plugin is down.
NodeFit check_fit(const GroupView& group, const CandidateNode& node, const NodeUsage& usage,
                  const AllocRecord* updated = nullptr);

std::string port_collision_label(const model::Port& port);

}  // namespace drover::server
