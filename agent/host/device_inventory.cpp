// SPDX-License-Identifier: Apache-2.0
// The file has the configuration's identifier, a newline, and a FingerprintResponse.
#include "agent/host/device_inventory.h"

#include <algorithm>

#include "agent/host/device.h"
#include "base/files.h"
#include "base/log.h"
#include "model/device_model.h"
#include "plugin-sdk/wire/device_wire.h"

namespace drover::agent {
namespace {

constexpr const char* kInventoryLog = "client.device_mgr";
constexpr const char* kDeviceMissing =
    "the device is no longer present; if it was removed on purpose, run `drover node device clear -node-id "
    "NODE DEVICE`";
constexpr size_t kMissingDevicesMax = 1024;

// Also finds a device whose group was renamed.
bool lists_device(const DeviceInventory::Groups& groups, const sdk::DeviceGroup& own,
                  const sdk::Device& device) {
    for (const auto& group : groups) {
        // Without a class, one ID may name different devices in two groups.
        const bool ids_are_unique = group.device_class != sdk::DeviceClass::Unspecified;
        const bool is_same_kind = group.vendor == own.vendor && group.type == own.type;
        for (const auto& other : group.devices) {
            const bool is_in_place = group.name == own.name || other.pci_bus_id == device.pci_bus_id;
            if (other.id == device.id && (ids_are_unique || (is_same_kind && is_in_place))) return true;
        }
    }
    return false;
}

// Returns true if the device's card is still there, with other parts. Without a class, devices that are no
// accelerators often share an address only because they hang on one controller.
bool is_repartitioned(const DeviceInventory::Groups& groups, const sdk::DeviceGroup& own,
                      const sdk::Device& device) {
    if (own.device_class == sdk::DeviceClass::Unspecified && !is_accelerator_group(own)) return false;
    const auto missing = device_identity("", own, device);
    for (const auto& group : groups)
        for (const auto& other : group.devices)
            if (model::is_same_card(device_identity("", group, other), missing)) return true;
    return false;
}

// Returns true if another accelerator has taken the device's slot: a new card, or its own placeholder. One
// that was expected in the same group is another chip of its board.
bool is_replaced(const DeviceInventory::Groups& found, const sdk::DeviceGroup& own,
                 const sdk::Device& device) {
    if (device.pci_bus_id.empty() || !is_accelerator_group(own)) return false;
    for (const auto& group : found)
        for (const auto& other : group.devices)
            if (other.pci_bus_id == device.pci_bus_id &&
                std::ranges::count(own.devices, other.id, &sdk::Device::id) == 0)
                return true;
    return false;
}

void add_to_group(DeviceInventory::Groups& groups, const sdk::DeviceGroup& own, sdk::Device device) {
    for (auto& group : groups)
        if (group.vendor == own.vendor && group.type == own.type && group.name == own.name)
            return group.devices.push_back(std::move(device));
    groups.emplace_back(own).devices = {std::move(device)};
}

void erase_device(DeviceInventory::Groups& groups, const std::string& name, const std::string& id) {
    for (auto& group : groups)
        if (group.name == name)
            std::erase_if(group.devices, [&](const sdk::Device& device) { return device.id == id; });
    std::erase_if(groups, [](const sdk::DeviceGroup& group) { return group.devices.empty(); });
}

// A plugin lists a device that does not respond under the model "unknown". Each such placeholder stands for
// one of the missing cards, and has the better reason.
class Placeholders {
 public:
    explicit Placeholders(const DeviceInventory::Groups& found) {
        for (const auto& group : found)
            for (const auto& device : group.devices)
                if (group.name == kModel && !device.healthy && device.pci_bus_id.empty())
                    all_.push_back(device);
    }

    void merge_into(sdk::Device& missing, DeviceInventory::Groups& groups) {
        if (all_.empty()) return;
        const size_t card = cards_.try_emplace(missing.pci_bus_id, cards_.size()).first->second;
        const auto& placeholder = all_[std::min(card, all_.size() - 1)];
        missing.health_description = placeholder.health_description;
        missing.draining |= placeholder.draining;
        erase_device(groups, kModel, placeholder.id);
    }

 private:
    static constexpr const char* kModel = "unknown";
    std::vector<sdk::Device> all_;
    std::map<std::string, size_t> cards_;
};

}  // namespace

DeviceInventory::DeviceInventory(std::string file) : file_(std::move(file)) {
    const auto bytes = read_file(file_);
    if (!bytes && bytes.error().code() == Code::NotFound) return;
    const size_t end = bytes ? bytes->find('\n') : std::string::npos;
    sdk::wire::devicepb::FingerprintResponse stored;
    if (end == std::string::npos || !stored.ParseFromString(bytes->substr(end + 1)) ||
        !sdk::wire::check_groups(sdk::wire::from_proto(stored))) {
        log::warn(kInventoryLog, "cannot read the expected devices; expecting the current ones",
                  {{"file", file_}});
        return;
    }
    config_ = bytes->substr(0, end);
    expected_ = sdk::wire::from_proto(stored);
}

DeviceInventory::Groups DeviceInventory::complete(const Groups& found, const std::string& config) {
    if (std::exchange(config_, config) != config) unsaved_ |= !std::exchange(expected_, {}).empty();
    Groups expected, all = found;
    std::set<std::string> seen;
    for (const auto& group : found)
        for (auto device : group.devices) {
            // An entry that never worked and has no address may be a placeholder with a made-up ID.
            if (!device.healthy && device.pci_bus_id.empty() && !lists_device(expected_, group, device))
                continue;
            seen.insert(device.id);
            device.healthy = true;  // in the inventory, this means present
            device.draining = device.evacuate = false;
            device.state = sdk::DeviceState::Ready;
            device.health_description.clear();
            add_to_group(expected, group, std::move(device));
        }
    size_t missing = 0;
    Placeholders placeholders(found);
    for (const auto& group : expected_)
        for (auto device : group.devices) {
            if (lists_device(found, group, device) || is_repartitioned(found, group, device) ||
                is_replaced(found, group, device) || ++missing > kMissingDevicesMax)
                continue;
            device.healthy = false;
            device.health_description = kDeviceMissing;
            device.state = sdk::DeviceState::Absent;
            add_to_group(expected, group, device);
            device.draining = !seen_.contains(device.id);
            if (!device.draining) seen.insert(device.id);
            placeholders.merge_into(device, all);
            add_to_group(all, group, std::move(device));
        }
    seen_ = std::move(seen);
    unsaved_ |= expected != expected_;
    expected_ = std::move(expected);
    if (unsaved_) save();
    return all;
}

DeviceInventory::Groups DeviceInventory::unconfirmed() const {
    auto groups = expected_;
    for (auto& group : groups)
        for (auto& device : group.devices) {
            device.healthy = false;
            device.draining = true;
            device.health_description = "its plugin has not reported it yet; see `drover plugin status`";
        }
    return groups;
}

bool DeviceInventory::forget(const std::string& id, Groups& groups) {
    const auto misses = [&](const sdk::DeviceGroup& group) {
        return std::ranges::any_of(
            group.devices, [&](const sdk::Device& device) { return device.id == id && !device.healthy; });
    };
    const auto own = std::ranges::find_if(expected_, misses);
    if (own == expected_.end()) return false;
    const std::string name = own->name;
    for (auto* list : {&groups, &expected_}) {
        for (auto& group : *list)
            std::erase_if(group.devices, [&](const sdk::Device& part) {
                return part.parent == id && part.state == sdk::DeviceState::Absent;
            });
        erase_device(*list, name, id);
    }
    save();
    return true;
}

// After a failure, the next report tries again.
void DeviceInventory::save() {
    sdk::wire::devicepb::FingerprintResponse stored;
    sdk::wire::to_proto(expected_, &stored);
    const auto saved = write_file_durable(file_, config_ + "\n" + stored.SerializeAsString());
    unsaved_ = !saved;
    if (!saved)
        log::warn(kInventoryLog, "cannot record the expected devices", {{"error", saved.error().message()}});
}

}  // namespace drover::agent
