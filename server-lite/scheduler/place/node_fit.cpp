// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/node_fit.h"

#include "model/shortages.h"
#include "server-lite/scheduler/hardware/fit.h"

namespace drover::server {
namespace {

// Returns true if the plugin of one of the allocation's CSI volumes is missing from the node, or unhealthy.
bool csi_plugin_down(const model::Node& node, const model::Allocation& alloc) {
    for (const auto& [block, volume] : alloc.volumes()) {
        if (volume.csi_plugin().empty()) continue;
        const auto plugin = node.csi_node_plugins().find(volume.csi_plugin());
        if (plugin == node.csi_node_plugins().end() || !plugin->second.healthy()) return true;
    }
    return false;
}

// Returns true if the allocations that `usage` leaves out had reserved enough disk to end the disk pressure.
bool relieves_disk(const GroupView& group, const CandidateNode& node, const NodeUsage& usage) {
    return node.usage->used.disk_mb - usage.used.disk_mb >
           group.need.disk_mb + std::min<int64_t>(node.available.disk_mb / 16, 2560);
}

// Returns the label of a fault that keeps new allocations off the node, or null. Running ones may stay.
const char* node_fault(const GroupView& group, const CandidateNode& node, const NodeUsage& usage) {
    if (group.volumes.has_volumes() && group.volumes.fault_on(*node.node)) return kVolumeFault;
    if (node.disk_pressure && !relieves_disk(group, node, usage)) return "disk nearly full";
    if (const auto* condition =
            node.conditions ? model::find_withholding(*node.conditions, *group.group) : nullptr)
        return condition->rule().label;
    return node.closed;
}

bool breaks_distinct_hosts(const GroupView& group, const CandidateNode& node) {
    return (group.distinct_hosts_job && !node.job_groups.empty()) ||
           (group.distinct_hosts_group && node.job_groups.contains(group.group->name()));
}

Misfit check_properties(const GroupView& group, const model::Node& node) {
    for (const auto& property : group.properties) {
        const auto value = resolve_target(property.target, node);
        if (!value) return {Misfit::Kind::Filtered, fmt::format("missing property \"{}\"", property.target)};
        const auto used = property.use.find(*value);
        if (used != property.use.end() && used->second >= property.allowed)
            return {Misfit::Kind::DistinctProperty,
                    model::distinct_property_label(property.target, *value, used->second)};
    }
    return {};
}

// A task that was given a port at an address which has gone probably listens on all addresses.
bool is_held_at_lost_address(const CandidateNode& node, const NodeUsage& usage, int64_t port) {
    return node.conditions && std::ranges::any_of(*node.conditions, [&](const model::NodeCondition& one) {
               return one.kind == model::ConditionKind::AddressGone &&
                      usage.ports.contains({one.subject, port});
           });
}

// Returns the first static port that is not available, or null.
const model::Port* colliding_port(const GroupView& group, const CandidateNode& candidate,
                                  const NodeUsage& usage) {
    if (group.static_ports.empty()) return nullptr;
    const auto& node = *candidate.node;
    const auto reserved = reserved_ports(node);
    for (const model::Port* port : group.static_ports) {
        const std::string ip = address_of(node, port->host_network());
        if (ip.empty() || !port_free(usage.ports, reserved, ip, port->value())) return port;
        if (is_held_at_lost_address(candidate, usage, port->value())) return port;
    }
    return nullptr;
}

}  // namespace

NodeFit check_fit(const GroupView& group, const CandidateNode& node, const NodeUsage& usage,
                  const AllocRecord* updated) {
    using Kind = Misfit::Kind;
    // A volume stays mounted while its plugin is down, so that must not force a replacement.
    const bool matches_volumes =
        !group.volumes.empty() && !(updated && csi_plugin_down(*node.node, *updated->alloc));
    if (matches_volumes)
        if (VolumeMatch::Mismatch mismatch; !group.volumes.on(*node.node, usage, &mismatch))
            return {{Kind::Filtered, mismatch.reason}};
    if (const char* fault = updated ? nullptr : node_fault(group, node, usage))
        return {{Kind::Exhausted, fault}};
    if (node.allocs_max > 0 && usage.allocs >= node.allocs_max) return {{Kind::Exhausted, "max allocs"}};
    if (breaks_distinct_hosts(group, node)) return {{Kind::Filtered, model::kDistinctHostsLabel}};
    if (!group.properties.empty())
        if (auto misfit = check_properties(group, *node.node)) return {std::move(misfit)};
    const bool may_have_lost_address = updated && node.conditions;  // the update keeps its ports there
    if (const auto* port = may_have_lost_address ? nullptr : colliding_port(group, node, usage))
        return {{Kind::Ports, port_collision_label(*port)}};

    NodeFit out;
    const auto used_after = group.added_to(usage, node);
    const bool keeps_devices = updated && group.devices.wants_devices();
    if (group.devices.wants_hardware() && !keeps_devices) {
        out.hardware = group.devices.choose(node, usage, used_after, out.misfit.label);
        if (!out.hardware) {
            out.misfit.kind = Kind::Exhausted;
            return out;
        }
    }
    out.misfit.label = node.available.exhausted_by(used_after);
    if (!out.misfit.label.empty()) out.misfit.kind = Kind::Exhausted;
    return out;
}

std::string port_collision_label(const model::Port& port) {
    return fmt::format("network: reserved port collision {}={}", port.label(), port.value());
}

}  // namespace drover::server
