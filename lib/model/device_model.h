// SPDX-License-Identifier: Apache-2.0
// What a device is: its class, its identity and parent, and its usage. Pure.
//
// A group without a class comes from a plugin, client or snapshot that predates classes, or from a plugin
// written for Nomad. Those imply their meanings with the type "gpu", a shared PCI address, the attribute
// "kind" and the names of statistics. Only this file knows these conventions.
#pragma once
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proto/model/node.pb.h"

namespace drover::model {

inline constexpr std::string_view kAcceleratorClass = "accelerator", kOtherDeviceClass = "other";
inline constexpr std::string_view kDeviceResetting = "resetting", kDeviceAbsent = "absent";
// The type that users mean by -gpus and gres/gpu.
inline constexpr std::string_view kGpuType = "gpu";

bool is_accelerator(std::string_view device_class, std::string_view type);
// Takes a group of a node, of an allocation or of statistics.
template <class Group>
bool is_accelerator(const Group& group) {
    return is_accelerator(group.device_class(), group.type());
}
bool may_share_between_namespaces(const NodeDeviceResource& group);
// Returns true for parts of a card, and for other devices that a plain request should get last.
bool is_last_resort(const Node& node, const NodeDeviceResource& group);

// Returns the node's group that has the parents of `parts`, or null.
const NodeDeviceResource* parent_group(const NodeResources& node, const NodeDeviceResource& parts);

// Returns "vendor/type/name".
template <class Group>
std::string group_name(const Group& group) {
    return group.vendor() + "/" + group.type() + "/" + group.name();
}
std::string requested_type(const RequestedDevice& request);
using AcceleratorTypes = std::set<std::string, std::less<>>;
// Returns true if the request is for GPUs, or for one of `known`.
bool requests_accelerator(const RequestedDevice& request, const AcceleratorTypes& known);

// The plugin and ID identify a device. The other members serve where the plugin or the parent is not
// recorded.
struct DeviceIdentity {
    std::string plugin, id;
    std::string parent;  // an ID of the same plugin
    std::string vendor;
    std::string group;    // see group_name()
    std::string address;  // on the PCI bus
    bool has_class = false;
};
DeviceIdentity identity_of(const NodeDeviceResource& group, const NodeDevice& device);
DeviceIdentity identity_of(const AllocatedDeviceResource& given, int index);

// Returns true if both devices are, or are parts of, one physical device.
bool is_same_card(const DeviceIdentity& a, const DeviceIdentity& b);
// Counts the node's parts of the card that `device` is a part of. Returns 1 for a whole card.
int parts_of_card(const Node& node, const DeviceIdentity& device);

// The devices that a node or a plugin lists now. A task may hold one under the group name that it had
// earlier, or one that has been repartitioned since.
class DeviceList {
 public:
    DeviceList() = default;
    explicit DeviceList(const Node& node);  // in the order of its groups and their instances
    void add(DeviceIdentity device) { devices_.push_back(std::move(device)); }
    const std::vector<DeviceIdentity>& all() const { return devices_; }

    // Prefers the device's own group, because a plugin without classes may use one ID in several.
    std::optional<size_t> find(const DeviceIdentity& held) const;
    bool is_same(const DeviceIdentity& a, const DeviceIdentity& b) const;
    // Returns true for different devices of which holding one excludes the other: a parent and its part, or a
    // device that is no longer listed and one on its card.
    bool exclude_each_other(const DeviceIdentity& a, const DeviceIdentity& b) const;
    std::vector<size_t> excluded_by(const DeviceIdentity& held) const;  // indexes into all()

 private:
    std::vector<DeviceIdentity> devices_;
};

// Returns the typed figures, or else those that the statistics imply.
DeviceUsage usage_of(const DeviceStats& stats);

}  // namespace drover::model
