// SPDX-License-Identifier: Apache-2.0
#include "model/device_model.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::model {
namespace {

bool has_same_source(const DeviceIdentity& a, const DeviceIdentity& b) {
    return a.plugin.empty() || b.plugin.empty() ? a.vendor == b.vendor : a.plugin == b.plugin;
}

bool has_same_address(const DeviceIdentity& a, const DeviceIdentity& b) {
    return !a.address.empty() && a.address == b.address;
}

bool is_in_same_group(const DeviceIdentity& a, const DeviceIdentity& b) {
    return a.id == b.id && a.group == b.group;
}

// An ID means nothing outside its plugin. Where that is not named, a class promises unique IDs, or the
// address decides.
bool is_renamed(const DeviceIdentity& a, const DeviceIdentity& b) {
    const bool names_plugins = !a.plugin.empty() && !b.plugin.empty();
    return a.id == b.id && has_same_source(a, b) &&
           (names_plugins || (a.has_class && b.has_class) || has_same_address(a, b));
}

bool is_parent_and_part(const DeviceIdentity& a, const DeviceIdentity& b) {
    return (a.parent == b.id || b.parent == a.id) && has_same_source(a, b);
}

int devices_at_address(const Node& node, const std::string& address) {
    int count = 0;
    for (const auto& group : node.node_resources().devices())
        for (const auto& device : group.instances())
            count += device.locality().pci_bus_id() == address ? 1 : 0;
    return address.empty() ? 0 : count;
}

const StatValue* whole_statistic(const DeviceStats& stats, const std::string& name) {
    const auto found = stats.stats().attributes().find(name);
    const bool is_whole = found != stats.stats().attributes().end() && found->second.has_int_numerator_val();
    return is_whole ? &found->second : nullptr;
}

}  // namespace

bool is_accelerator(std::string_view device_class, std::string_view type) {
    return device_class.empty() ? type == kGpuType : device_class == kAcceleratorClass;
}

bool may_share_between_namespaces(const NodeDeviceResource& group) {
    return group.sharing().between_namespaces() || (group.device_class().empty() && !is_accelerator(group));
}

bool is_last_resort(const Node& node, const NodeDeviceResource& group) {
    const auto has_parent = [](const NodeDevice& device) { return !device.parent().empty(); };
    if (group.last_resort() || std::ranges::any_of(group.instances(), has_parent)) return true;
    if (!group.device_class().empty()) return false;
    const auto kind = group.attributes().find("kind");
    if (kind != group.attributes().end() &&
        (kind->second.string() == "partition" || kind->second.string() == "integrated"))
        return true;
    return std::ranges::any_of(group.instances(), [&](const NodeDevice& device) {
        return devices_at_address(node, device.locality().pci_bus_id()) > 1;
    });
}

const NodeDeviceResource* parent_group(const NodeResources& node, const NodeDeviceResource& parts) {
    if (parts.instances().empty() || parts.instances(0).parent().empty()) return nullptr;
    for (const auto& group : node.devices())
        if (&group != &parts && group.plugin() == parts.plugin() &&
            std::ranges::count(group.instances(), parts.instances(0).parent(), &NodeDevice::id) > 0)
            return &group;
    return nullptr;
}

std::string requested_type(const RequestedDevice& request) {
    const auto name = split(request.name(), '/');  // type, vendor/type or vendor/type/model
    return name.empty() ? "" : name[name.size() > 1 ? 1 : 0];
}

bool requests_accelerator(const RequestedDevice& request, const AcceleratorTypes& known) {
    const auto type = requested_type(request);
    return type == kGpuType || known.contains(type);
}

DeviceIdentity identity_of(const NodeDeviceResource& group, const NodeDevice& device) {
    return {.plugin = group.plugin(),
            .id = device.id(),
            .parent = device.parent(),
            .vendor = group.vendor(),
            .group = group_name(group),
            .address = device.locality().pci_bus_id(),
            .has_class = !group.device_class().empty()};
}

DeviceIdentity identity_of(const AllocatedDeviceResource& given, int index) {
    return {.plugin = given.plugin(),
            .id = given.device_ids(index),
            .parent = index < given.parents_size() ? given.parents(index) : "",
            .vendor = given.vendor(),
            .group = group_name(given),
            .address = index < given.cards_size() ? given.cards(index) : "",
            .has_class = !given.device_class().empty()};
}

bool is_same_card(const DeviceIdentity& a, const DeviceIdentity& b) {
    const auto card = [](const DeviceIdentity& one) -> const std::string& {
        return one.parent.empty() ? one.id : one.parent;
    };
    const auto states_card = [](const DeviceIdentity& one) { return one.has_class || !one.parent.empty(); };
    if (states_card(a) && states_card(b)) return card(a) == card(b) && has_same_source(a, b);
    return has_same_address(a, b) || is_parent_and_part(a, b);
}

// The FSM charges by this, so it must not change for a device without a class or parent.
int parts_of_card(const Node& node, const DeviceIdentity& device) {
    if (device.parent.empty())
        return device.has_class ? 1 : std::max(1, devices_at_address(node, device.address));
    int count = 0;
    for (const auto& group : node.node_resources().devices())
        if (group.plugin() == device.plugin)
            count +=
                static_cast<int>(std::ranges::count(group.instances(), device.parent, &NodeDevice::parent));
    return std::max(1, count);
}

DeviceList::DeviceList(const Node& node) {
    for (const auto& group : node.node_resources().devices())
        for (const auto& device : group.instances()) add(identity_of(group, device));
}

std::optional<size_t> DeviceList::find(const DeviceIdentity& held) const {
    for (const auto matches : {is_in_same_group, is_renamed})
        for (size_t at = 0; at < devices_.size(); ++at)
            if (matches(devices_[at], held)) return at;
    // A released server recorded nothing but the group and ID of a device without an address.
    const bool may_be_renamed = held.plugin.empty() && held.address.empty() &&
                                std::ranges::count(devices_, held.group, &DeviceIdentity::group) == 0;
    const auto kind =
        std::string_view(held.group).substr(0, held.group.find('/', held.vendor.size() + 1) + 1);
    for (size_t at = 0; may_be_renamed && at < devices_.size(); ++at)
        if (const auto& one = devices_[at];
            one.id == held.id && one.address.empty() && one.group.starts_with(kind))
            return at;
    return std::nullopt;
}

bool DeviceList::is_same(const DeviceIdentity& a, const DeviceIdentity& b) const {
    if (is_in_same_group(a, b)) return true;
    if (a.id != b.id) return false;
    const auto at = find(a);
    return at == find(b) && (at || is_renamed(a, b));
}

bool DeviceList::exclude_each_other(const DeviceIdentity& a, const DeviceIdentity& b) const {
    const auto at_a = find(a), at_b = find(b);
    const auto& now_a = at_a ? devices_[*at_a] : a;
    const auto& now_b = at_b ? devices_[*at_b] : b;
    return at_a.has_value() == at_b.has_value() ? is_parent_and_part(now_a, now_b)
                                                : is_same_card(now_a, now_b);
}

std::vector<size_t> DeviceList::excluded_by(const DeviceIdentity& held) const {
    const auto own = find(held);
    std::vector<size_t> out;
    for (size_t at = 0; at < devices_.size(); ++at)
        if (own ? is_parent_and_part(devices_[at], devices_[*own]) : is_same_card(devices_[at], held))
            out.push_back(at);
    return out;
}

DeviceUsage usage_of(const DeviceStats& stats) {
    if (stats.has_usage()) return stats.usage();
    DeviceUsage usage;
    if (const auto* percent = whole_statistic(stats, "GPU utilization"))
        usage.set_percent(percent->int_numerator_val());
    const bool summarizes_memory = stats.summary().unit() == "MiB" && stats.summary().has_int_numerator_val();
    if (const auto* memory = summarizes_memory ? &stats.summary() : whole_statistic(stats, "Memory state")) {
        usage.set_memory_mb(memory->int_numerator_val());
        if (memory->has_int_denominator_val()) usage.set_total_memory_mb(memory->int_denominator_val());
    }
    return usage;
}

}  // namespace drover::model
