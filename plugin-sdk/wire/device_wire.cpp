// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/device_wire.h"

#include <cmath>
#include <set>

#include "base/clock.h"
#include "drover/units.h"

namespace drover::sdk::wire {
namespace {

constexpr int kStatDepthMax = 16;
constexpr int64_t kSharedMemoryMbMax = 4 << 20;  // the scheduler counts shares to less than a MiB of this

// Returns false for NaN and infinity, which JSON cannot express. Both ends of the protocol leave them out.
template <class Variant>
bool is_finite(const Variant& value) {
    const auto* real = std::get_if<double>(&value);
    return !real || std::isfinite(*real);
}

// Drops a value that is not finite, and a denominator that the value's type cannot hold.
StatValue finite_part(StatValue stat) {
    constexpr double kInt64Limit = 0x1p63;
    const bool whole = std::holds_alternative<int64_t>(stat.value);
    if (stat.denominator && !(std::abs(*stat.denominator) < (whole ? kInt64Limit : HUGE_VAL)))
        stat.denominator.reset();
    if (is_finite(stat.value)) return stat;
    stat.value = {};
    stat.denominator.reset();
    return stat;
}

void value_to_proto(const StatValue& stat, structspb::StatValue* out) {
    const StatValue in = finite_part(stat);
    if (auto* text = std::get_if<std::string>(&in.value)) out->mutable_string_val()->set_value(*text);
    if (auto* flag = std::get_if<bool>(&in.value)) out->mutable_bool_val()->set_value(*flag);
    if (auto* whole = std::get_if<int64_t>(&in.value)) {
        out->mutable_int_numerator_val()->set_value(*whole);
        if (in.denominator) out->mutable_int_denominator_val()->set_value(static_cast<int64_t>(*in.denominator));
    }
    if (auto* real = std::get_if<double>(&in.value)) {
        out->mutable_float_numerator_val()->set_value(*real);
        if (in.denominator) out->mutable_float_denominator_val()->set_value(*in.denominator);
    }
    out->set_unit(in.unit);
    out->set_desc(in.description);
}

StatValue value_from_proto(const structspb::StatValue& in) {
    StatValue out;
    if (in.has_string_val()) out.value = in.string_val().value();
    if (in.has_bool_val()) out.value = in.bool_val().value();
    if (in.has_int_numerator_val()) {
        out.value = in.int_numerator_val().value();
        if (in.has_int_denominator_val()) out.denominator = static_cast<double>(in.int_denominator_val().value());
    }
    if (in.has_float_numerator_val()) {
        out.value = in.float_numerator_val().value();
        if (in.has_float_denominator_val()) out.denominator = in.float_denominator_val().value();
    }
    out.unit = in.unit();
    out.description = in.desc();
    return finite_part(std::move(out));
}

void object_to_proto(const StatObject& in, structspb::StatObject* out) {
    for (const auto& [name, value] : in.values)
        if (is_finite(value.value)) value_to_proto(value, &(*out->mutable_attributes())[name]);
    for (const auto& [name, nested] : in.nested) object_to_proto(nested, &(*out->mutable_nested())[name]);
}

StatObject object_from_proto(const structspb::StatObject& in, int depth) {
    StatObject out;
    for (const auto& [name, value] : in.attributes())
        if (std::isfinite(value.float_numerator_val().value())) out.values[name] = value_from_proto(value);
    if (depth < kStatDepthMax)
        for (const auto& [name, nested] : in.nested()) out.nested[name] = object_from_proto(nested, depth + 1);
    return out;
}

Status check_attribute(const std::string& where, const Attribute& attribute) {
    const bool number =
        std::holds_alternative<int64_t>(attribute.value) || std::holds_alternative<double>(attribute.value);
    if (std::holds_alternative<std::monostate>(attribute.value))
        return make_error(Code::Internal, "{}: has no value", where);
    if (attribute.unit.empty()) return {};
    if (!number)
        return make_error(Code::Internal, "{}: only a number may have a unit, found \"{}\"", where, attribute.unit);
    if (!unit::known(attribute.unit))
        return make_error(Code::Internal, "{}: unknown unit \"{}\" (expected MiB, GB/s, MHz, W, ...)", where,
                          attribute.unit);
    return {};
}

Status check_valid_sets(const std::string& where, const DeviceSets& sets) {
    if (sets.connected && !sets.listed.empty())
        return make_error(Code::Internal, "{}: valid_sets is both connected and listed, expected one of them",
                          where);
    size_t ids = 0;
    for (const auto& set : sets.listed) ids += std::max<size_t>(1, set.size());
    if (ids > DeviceSets::kListedIdsMax)
        return make_error(Code::Internal, "{}: valid_sets lists {} IDs, expected at most {}", where, ids,
                          DeviceSets::kListedIdsMax);
    return {};
}

// Groups without a class are spared, because their plugins were promised IDs that are local to a group.
Status check_identities(const std::vector<DeviceGroup>& groups) {
    std::map<std::string_view, const Device*> by_id;
    for (const DeviceGroup& group : groups)
        for (const Device& device : group.devices)
            if (!by_id.emplace(device.id, &device).second && group.device_class != DeviceClass::Unspecified)
                return make_error(Code::Internal, "device ID {:?} is in several groups, expected it in one",
                                  device.id);
    for (const DeviceGroup& group : groups)
        for (const Device& device : group.devices)
            if (!device.parent.empty() && std::ranges::count(group.devices, device.parent, &Device::id) > 0)
                return make_error(Code::Internal,
                                  "device {:?}: its parent {:?} is in the same group, expected another one",
                                  device.id, device.parent);
    for (const auto& [id, device] : by_id)
        if (const auto parent = by_id.find(device->parent);
            parent != by_id.end() && !parent->second->parent.empty())
            return make_error(Code::Internal,
                              "device {:?}: its parent {:?} has the parent {:?}, expected none", id,
                              device->parent, parent->second->parent);
    return {};
}

void group_model_to_proto(const DeviceGroup& in, devicepb::DeviceGroup* out) {
    out->set_device_class(static_cast<devicepb::DeviceClass>(in.device_class));
    out->set_shared_between_namespaces(in.sharing.between_namespaces);
    out->set_last_resort(in.last_resort);
    out->set_connected_sets(in.valid_sets.connected);
    for (const auto& set : in.valid_sets.listed)
        out->add_listed_sets()->mutable_device_ids()->Assign(set.begin(), set.end());
    if (in.config_schema) to_proto(*in.config_schema, out->mutable_config_schema());
}

// A class that only a later version knows counts as Other, and a schema that cannot be read as none.
void group_model_from_proto(const devicepb::DeviceGroup& in, DeviceGroup& out) {
    out.device_class = devicepb::DeviceClass_IsValid(in.device_class())
                           ? static_cast<DeviceClass>(in.device_class())
                           : DeviceClass::Other;
    out.sharing.between_namespaces = in.shared_between_namespaces();
    out.last_resort = in.last_resort();
    out.valid_sets.connected = in.connected_sets();
    for (const auto& set : in.listed_sets())
        out.valid_sets.listed.emplace_back(set.device_ids().begin(), set.device_ids().end());
    if (!in.has_config_schema()) return;
    if (auto schema = from_proto(in.config_schema())) out.config_schema = std::move(*schema);
}

StatValue summary_of(const DeviceStats& stats) {
    if (!stats.memory_used_mb || !std::holds_alternative<std::monostate>(stats.summary.value))
        return stats.summary;
    StatValue memory{
        .value = *stats.memory_used_mb, .denominator = {}, .unit = "MiB", .description = "Memory in use"};
    if (stats.memory_total_mb) memory.denominator = static_cast<double>(*stats.memory_total_mb);
    return memory;
}

}  // namespace

Status check_groups(const std::vector<DeviceGroup>& groups) {
    std::set<std::string> names;
    for (const DeviceGroup& group : groups) {
        const std::string name = fmt::format("device group {}/{}/{}", group.vendor, group.type, group.name);
        if (group.vendor.empty() || group.type.empty() || group.name.empty())
            return make_error(Code::Internal, "{}: vendor, type and name are all required", name);
        if (!names.insert(name).second)
            return make_error(Code::Internal, "{}: the group is listed more than once", name);
        std::set<std::string> ids;
        for (const Device& device : group.devices) {
            if (device.id.empty()) return make_error(Code::Internal, "{}: a device has no ID", name);
            if (!ids.insert(device.id).second)
                return make_error(Code::Internal, "{}: duplicate device ID \"{}\"", name, device.id);
        }
        if (group.sharing.replicas < 0 || group.sharing.replicas > DeviceSharing::kReplicasMax)
            return make_error(Code::Internal, "{}: has {} replicas, expected 0 to {}", name,
                              group.sharing.replicas, DeviceSharing::kReplicasMax);
        if (group.sharing.memory_mb < 0 || group.sharing.memory_mb > kSharedMemoryMbMax)
            return make_error(Code::Internal, "{}: shares {} MiB of each device, expected 0 to {}", name,
                              group.sharing.memory_mb, kSharedMemoryMbMax);
        for (const auto& [key, value] : group.attributes)
            DROVER_CHECK(check_attribute(fmt::format("{}: attribute {}", name, key), value));
        DROVER_CHECK(check_valid_sets(name, group.valid_sets));
    }
    return check_identities(groups);
}

void to_proto(const std::vector<DeviceGroup>& in, devicepb::FingerprintResponse* out) {
    for (const DeviceGroup& group : in) {
        devicepb::DeviceGroup* to = out->add_device_group();
        to->set_vendor(group.vendor);
        to->set_device_type(group.type);
        to->set_device_name(group.name);
        to->set_replicas(group.sharing.replicas);
        to->set_shared_memory_mb(group.sharing.memory_mb);
        to->set_shares_enforced(group.sharing.enforced);
        group_model_to_proto(group, to);
        for (const auto& [name, value] : group.attributes)
            if (is_finite(value.value)) to_proto(value, &(*to->mutable_attributes())[name]);
        for (const Device& device : group.devices) {
            devicepb::DetectedDevice* each = to->add_devices();
            each->set_id(device.id);
            each->set_healthy(device.healthy && device.state != DeviceState::Absent);
            each->set_parent(device.parent);
            each->set_state(static_cast<devicepb::DeviceState>(device.state));
            each->set_link_group(device.link_group);
            each->mutable_links()->insert(device.links.begin(), device.links.end());
            each->set_draining(device.draining);
            each->set_evacuate(device.evacuate);
            each->set_health_description(device.health_description);
            if (!device.pci_bus_id.empty()) each->mutable_hw_locality()->set_pci_bus_id(device.pci_bus_id);
        }
    }
}

std::vector<DeviceGroup> from_proto(const devicepb::FingerprintResponse& in) {
    std::vector<DeviceGroup> out;
    for (const devicepb::DeviceGroup& group : in.device_group()) {
        DeviceGroup& to = out.emplace_back(DeviceGroup{.vendor = group.vendor(),
                                                       .type = group.device_type(),
                                                       .name = group.device_name(),
                                                       .devices = {},
                                                       .attributes = {}});
        to.sharing = {group.replicas(), group.shared_memory_mb(), group.shares_enforced()};
        group_model_from_proto(group, to);
        for (const auto& [name, value] : group.attributes())
            if (std::isfinite(value.float_val())) to.attributes[name] = from_proto(value);
        for (const devicepb::DetectedDevice& device : group.devices())
            to.devices.push_back({.id = device.id(),
                                  .healthy = device.healthy() && device.state() != devicepb::STATE_ABSENT,
                                  .health_description = device.health_description(),
                                  .pci_bus_id = device.hw_locality().pci_bus_id(),
                                  .link_group = device.link_group(),
                                  .links = {device.links().begin(), device.links().end()},
                                  .draining = device.draining(),
                                  .evacuate = device.evacuate(),
                                  .parent = device.parent(),
                                  .state = devicepb::DeviceState_IsValid(device.state())
                                               ? static_cast<DeviceState>(device.state())
                                               : DeviceState::Ready});
    }
    return out;
}

void to_proto(const DeviceClaim& in, devicepb::ReserveRequest* out) {
    out->mutable_device_ids()->Assign(in.device_ids.begin(), in.device_ids.end());
    out->set_share(in.share.part);
    out->set_share_memory_mb(in.share.memory_mb);
    to_proto(in, out->mutable_claim());
}

// Nomad and older agents send no claim.
DeviceClaim from_proto(const devicepb::ReserveRequest& in) {
    auto claim = in.claim();
    *claim.mutable_device_ids() = in.device_ids();
    claim.set_share(in.share());
    claim.set_share_memory_mb(in.share_memory_mb());
    return from_proto(claim);
}

void to_proto(const DeviceReservation& in, devicepb::ReserveResponse* out) {
    devicepb::ContainerReservation* to = out->mutable_container_res();
    for (const auto& [name, value] : in.env) (*to->mutable_envs())[name] = value;
    to->mutable_cdi_devices()->Assign(in.cdi_devices.begin(), in.cdi_devices.end());
    to->mutable_list_variables()->Assign(in.list_variables.begin(), in.list_variables.end());
    for (const Mount& mount : in.mounts) {
        devicepb::Mount* each = to->add_mounts();
        each->set_task_path(mount.task_path);
        each->set_host_path(mount.host_path);
        each->set_read_only(mount.read_only);
    }
    for (const DeviceNode& node : in.devices) {
        devicepb::DeviceSpec* each = to->add_devices();
        each->set_task_path(node.task_path);
        each->set_host_path(node.host_path);
        each->set_permissions(node.cgroup_permissions);
    }
}

DeviceReservation from_proto(const devicepb::ReserveResponse& in) {
    DeviceReservation out;
    const devicepb::ContainerReservation& from = in.container_res();
    out.env.insert(from.envs().begin(), from.envs().end());
    out.cdi_devices.assign(from.cdi_devices().begin(), from.cdi_devices().end());
    out.list_variables.assign(from.list_variables().begin(), from.list_variables().end());
    for (const devicepb::Mount& mount : from.mounts()) {
        Mount& to = out.mounts.emplace_back();
        to.task_path = mount.task_path();
        to.host_path = mount.host_path();
        to.read_only = mount.read_only();
    }
    for (const devicepb::DeviceSpec& node : from.devices())
        out.devices.push_back(
            {.task_path = node.task_path(), .host_path = node.host_path(), .cgroup_permissions = node.permissions()});
    return out;
}

void to_proto(const std::vector<DeviceGroupStats>& in, devicepb::StatsResponse* out) {
    const int64_t now = unix_now();
    for (const DeviceGroupStats& group : in) {
        devicepb::DeviceGroupStats* to = out->add_groups();
        to->set_vendor(group.vendor);
        to->set_type(group.type);
        to->set_name(group.name);
        for (const auto& [id, stats] : group.instances) {
            devicepb::DeviceStats& each = (*to->mutable_instance_stats())[id];
            value_to_proto(summary_of(stats), each.mutable_summary());
            if (stats.utilization_percent) each.set_utilization_percent(*stats.utilization_percent);
            if (stats.memory_used_mb) each.set_memory_used_mb(*stats.memory_used_mb);
            if (stats.memory_total_mb) each.set_memory_total_mb(*stats.memory_total_mb);
            object_to_proto(stats.stats, each.mutable_stats());
            *each.mutable_timestamp() = timestamp_to_proto(stats.timestamp_unix_ns ? stats.timestamp_unix_ns : now);
        }
    }
}

std::vector<DeviceGroupStats> from_proto(const devicepb::StatsResponse& in) {
    std::vector<DeviceGroupStats> out;
    for (const devicepb::DeviceGroupStats& group : in.groups()) {
        DeviceGroupStats& to = out.emplace_back();
        to.vendor = group.vendor();
        to.type = group.type();
        to.name = group.name();
        for (const auto& [id, stats] : group.instance_stats()) {
            DeviceStats& each =
                to.instances[id] = {.summary = value_from_proto(stats.summary()),
                                    .stats = object_from_proto(stats.stats(), 0),
                                    .timestamp_unix_ns = timestamp_from_proto(stats.timestamp())};
            if (stats.has_utilization_percent()) each.utilization_percent = stats.utilization_percent();
            if (stats.has_memory_used_mb()) each.memory_used_mb = stats.memory_used_mb();
            if (stats.has_memory_total_mb()) each.memory_total_mb = stats.memory_total_mb();
        }
    }
    return out;
}

void to_proto(const DeviceClaim& in, devicepb::DeviceClaim* out) {
    out->set_alloc_id(in.alloc_id);
    out->set_task_name(in.task_name);
    out->set_namespace_(in.job_namespace);
    out->set_job_id(in.job_id);
    out->mutable_device_ids()->Assign(in.device_ids.begin(), in.device_ids.end());
    out->set_share(in.share.part);
    out->set_share_memory_mb(in.share.memory_mb);
    for (const auto& [id, assignment] : in.assignments) {
        auto& to = (*out->mutable_assignments())[id];
        to.mutable_slots()->Assign(assignment.slots.begin(), assignment.slots.end());
        to.set_msgpack_config(assignment.config);
    }
}

DeviceClaim from_proto(const devicepb::DeviceClaim& in) {
    DeviceClaim out{.alloc_id = in.alloc_id(),
                    .task_name = in.task_name(),
                    .job_namespace = in.namespace_(),
                    .job_id = in.job_id(),
                    .device_ids = {in.device_ids().begin(), in.device_ids().end()},
                    .share = {in.share(), in.share_memory_mb()}};
    for (const auto& id : out.device_ids) {
        DeviceAssignment& to = out.assignments[id];
        if (const auto found = in.assignments().find(id); found != in.assignments().end())
            to = {{found->second.slots().begin(), found->second.slots().end()},
                  found->second.msgpack_config()};
    }
    return out;
}

}  // namespace drover::sdk::wire
