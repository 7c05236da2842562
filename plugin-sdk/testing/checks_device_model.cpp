// SPDX-License-Identifier: Apache-2.0
// Checks what a device plugin says that its devices are: their identity, parents and valid sets, and the
// paths of a reservation.
#include <sys/stat.h>

#include <set>

#include "base/uuid.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/device_calls.h"
#include "plugin-sdk/testing/device_groups.h"
#include "plugin-sdk/testing/outside.h"
#include "plugin-sdk/wire/device_wire.h"

namespace drover::sdk::testing {
namespace {

std::set<std::string> all_device_ids(const DeviceGroups& groups) {
    std::set<std::string> ids;
    for (const DeviceGroup& group : groups)
        for (const Device& device : group.devices) ids.insert(device.id);
    return ids;
}

Status check_distinct_reservations(Bench& bench, const DeviceGroup& group) {
    DROVER_TRY(PluginProcess * plugin, bench.running());
    std::vector<std::pair<std::vector<std::string>, DeviceReservation>> seen;
    for (const Device& device : group.devices) {
        const auto ids = smallest_healthy_set(group, device);
        if (ids.empty()) continue;
        DROVER_TRY(auto reserved, reserve(plugin->channel(), ids).context("Reserve of " + device.id));
        for (const auto& [other, same] : seen)
            if (other != ids && same == reserved)
                return make_error(
                    Code::Internal,
                    "expected a task to learn which accelerator it has, found the same reservation "
                    "for {} and {}",
                    fmt::join(other, ","), fmt::join(ids, ","));
        seen.emplace_back(ids, std::move(reserved));
    }
    return {};
}

Verdict check_device_identity(Bench& bench) {
    return with_device_groups(bench, [&](const DeviceGroups& first) -> Verdict {
        DROVER_CHECK(wire::check_groups(first));
        for (const DeviceGroup& group : first)
            if (group.device_class == DeviceClass::Accelerator)
                DROVER_CHECK(check_distinct_reservations(bench, group));
        return with_device_groups(bench, [&](const DeviceGroups& second) -> Verdict {
            const auto again = all_device_ids(second);
            for (const auto& id : all_device_ids(first))
                if (!again.contains(id))
                    return failed("expected the ID {:?} again after a restart of the plugin, found only {}",
                                  id, fmt::join(again, ", "));
            return {};
        });
    });
}

Verdict check_device_parents(Bench& bench) {
    return with_device_groups(bench, [](const DeviceGroups& groups) -> Verdict {
        const auto card_of = [](const Device& device) {
            return device.parent.empty() ? device.id : device.parent;
        };
        std::map<std::string, std::pair<const DeviceGroup*, const Device*>> by_address;
        size_t parts = 0;
        for (const DeviceGroup& group : groups)
            for (const Device& device : group.devices) {
                parts += device.parent.empty() ? 0 : 1;
                if (device.pci_bus_id.empty() || group.device_class != DeviceClass::Accelerator) continue;
                const auto [other_group, other] =
                    by_address.try_emplace(device.pci_bus_id, &group, &device).first->second;
                if (other_group != &group && card_of(*other) != card_of(device))
                    return failed(
                        "{} and {} both have the PCI address {}: expected one to be the other's parent, or "
                        "both to have one parent, found that different tasks can get them",
                        other->id, device.id, device.pci_bus_id);
            }
        DROVER_CHECK(wire::check_groups(groups));
        return parts == 0 ? passed("no device has a parent") : passed("parts: {}", parts);
    });
}

// Returns the sets to reserve: the listed ones, or each pair of linked devices.
Result<std::vector<std::vector<std::string>>> sample_sets(const DeviceGroup& group) {
    auto sets = group.valid_sets.listed;
    for (const Device& device : group.devices)
        for (const auto& [peer, count] : device.links)
            if (group.valid_sets.connected && count > 0) sets.push_back({device.id, peer});
    const auto has_link_group = [](const Device& device) { return !device.link_group.empty(); };
    if (group.valid_sets.connected && sets.empty() && group.devices.size() > 1 &&
        std::ranges::none_of(group.devices, has_link_group))
        return Error(Code::Internal, "sets must be connected: expected links or a link group, found neither");
    const auto known = all_device_ids({group});
    for (const auto& set : sets) {
        if (set.empty() || std::set(set.begin(), set.end()).size() != set.size())
            return make_error(Code::Internal, "expected different devices in a set or link, found [{}]",
                              fmt::join(set, ", "));
        for (const auto& id : set)
            if (!known.contains(id))
                return make_error(Code::Internal,
                                  "expected only the group's devices in sets and links, found {:?}", id);
    }
    return sets;
}

// Without a restriction, the scheduler may assign any devices. Released plugins had no way to state one.
std::vector<std::vector<std::string>> unrestricted_sets(const DeviceGroup& group) {
    if (group.device_class == DeviceClass::Unspecified || group.devices.size() < 3) return {};
    const auto id = [&](size_t at) { return group.devices[at].id; };
    return {{id(0), id(1)}, {id(0), id(2)}, {id(0), id(1), id(2)}};
}

Verdict check_valid_sets(Bench& bench) {
    return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
        DROVER_TRY(PluginProcess * plugin, bench.running());
        size_t count = 0;
        for (const DeviceGroup& group : groups) {
            DROVER_TRY(const auto sets, sample_sets(group).context("group " + group.name));
            for (const auto& set : group.valid_sets == DeviceSets() ? unrestricted_sets(group) : sets) {
                if (!are_healthy(group, set)) continue;
                DROVER_CHECK(
                    reserve(plugin->channel(), set)
                        .context(fmt::format("Reserve of [{}], which the valid sets of group {} allow",
                                             fmt::join(set, ", "), group.name)));
                ++count;
            }
        }
        return passed("sets: {}", count);
    });
}

Status check_reserved_paths(const DeviceReservation& reserved) {
    const auto check = [](const std::string& task_path, const std::string& host_path,
                          bool is_device) -> Status {
        struct stat info {};
        if (!task_path.starts_with('/'))
            return make_error(Code::Internal, "expected an absolute task_path for {}, found {:?}", host_path,
                              task_path);
        if (!host_path.starts_with('/') || ::stat(host_path.c_str(), &info) != 0)
            return make_error(Code::Internal, "expected an absolute host_path that exists, found {:?}",
                              host_path);
        if (is_device && !S_ISCHR(info.st_mode) && !S_ISBLK(info.st_mode))
            return make_error(Code::Internal, "expected {} to be a device node; list other files as mounts",
                              host_path);
        return {};
    };
    for (const DeviceNode& node : reserved.devices) DROVER_CHECK(check(node.task_path, node.host_path, true));
    for (const Mount& mount : reserved.mounts) DROVER_CHECK(check(mount.task_path, mount.host_path, false));
    return {};
}

// Prepare may create the paths, but may also erase a device. So a plugin that has it is tried on one device
// only.
Verdict check_device_paths(Bench& bench) {
    return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
        DROVER_TRY(PluginProcess * plugin, bench.running());
        const auto& channel = plugin->channel();
        for (const DeviceGroup& group : groups)
            for (const Device& device : group.devices) {
                const DeviceClaim claim{new_uuid(), "check", "default", "drover-check",
                                        smallest_healthy_set(group, device)};
                if (claim.device_ids.empty()) continue;
                const Status prepared = with_retries(bench, [&] { return prepare(channel, claim); });
                const bool prepares = prepared || prepared.error().code() != Code::Unimplemented;
                const auto reserved = reserve_claim(channel, claim);
                const Status sound = reserved ? check_reserved_paths(*reserved) : Status(reserved.error());
                if (prepares) (void)with_retries(bench, [&] { return release(channel, claim); });
                if (prepares) DROVER_CHECK(Status(prepared).context("Prepare"));
                DROVER_CHECK(Status(sound).context("the reservation of " + device.id));
                if (prepares) return passed("only {} was prepared", device.id);
            }
        return {};
    });
}

}  // namespace

const std::vector<Check>& device_model_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"device/identity", "IDs are unique in the plugin and survive its restart", Device, Plugin,
         check_device_identity},
        {"device/parents", "Accelerators that overlap name a parent, which has none itself", Device, Plugin,
         check_device_parents},
        {"device/valid-sets", "Valid sets name known devices, and can be reserved", Device, Plugin,
         check_valid_sets},
        {"device/paths", "A reservation's device nodes and mounts exist", Device, Plugin, check_device_paths},
    };
    return table;
}

}  // namespace drover::sdk::testing
