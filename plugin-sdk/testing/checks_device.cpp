// SPDX-License-Identifier: Apache-2.0
// Checks of device plugins: which devices there are, what a task needs to use them, their figures.
#include <set>

#include "base/pci_address.h"
#include "base/strings.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/device_calls.h"
#include "plugin-sdk/testing/device_groups.h"
#include "plugin-sdk/testing/streams.h"
#include "plugin-sdk/wire/device_wire.h"

namespace drover::sdk::testing {
namespace {

std::string name_of(const std::string& vendor, const std::string& type, const std::string& name) {
    return fmt::format("{}/{}/{}", vendor, type, name);
}

Verdict device_fingerprint(Bench& bench) {
    return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
        size_t count = 0;
        std::set<std::string> names;
        for (const DeviceGroup& group : groups) {
            const std::string name = name_of(group.vendor, group.type, group.name);
            if (group.vendor.empty() || group.type.empty() || group.name.empty())
                return failed("group: expected vendor, type and name, found \"{}\"", name);
            if (!names.insert(name).second) return failed("group {} is listed more than once", name);
            std::set<std::string> ids;
            for (const Device& device : group.devices) {
                if (device.id.empty())
                    return failed("group {}: expected an ID for each device, found none", name);
                if (!ids.insert(device.id).second)
                    return failed("group {}: expected unique IDs, found \"{}\" twice", name, device.id);
            }
            for (const auto& [key, attribute] : group.attributes)
                if (std::holds_alternative<std::monostate>(attribute.value))
                    return failed("group {}, attribute {}: expected a value, found none", name, key);
            count += ids.size();
        }
        return passed("devices: {}, groups: {}", count, groups.size());
    });
}

Verdict device_fingerprint_held(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const HeldStream seen = hold_stream(plugin->channel(), HostStream::DeviceFingerprint, kHoldNs);
    if (seen.ended && seen.messages == 0 && reports_no_devices(*seen.ended)) return skipped("{}", kNoDevice);
    if (seen.ended)
        return failed("expected the stream to stay open (closing it removes the devices), found: {}",
                      seen.ended->message());
    return {};
}

Verdict reserve_each(Bench& bench) {
    return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
        DROVER_TRY(PluginProcess * plugin, bench.plugin());
        size_t count = 0;
        for (const DeviceGroup& group : groups)
            for (const Device& device : group.devices) {
                const auto ids = smallest_healthy_set(group, device);
                if (ids.empty()) continue;  // no task gets it
                auto reserved = reserve(plugin->channel(), ids);
                if (!reserved) return std::move(reserved).error().context("Reserve of " + device.id);
                // Pure: a host that has died asks for the same again.
                auto again = reserve(plugin->channel(), ids);
                if (!again) return std::move(again).error().context("Reserve of " + device.id + ", repeated");
                if (*again != *reserved)
                    return failed(
                        "Reserve of {}, repeated: expected the same response, found a different one",
                        device.id);
                for (const DeviceNode& node : reserved->devices)
                    if (node.cgroup_permissions.empty() ||
                        node.cgroup_permissions.find_first_not_of("rwm") != std::string::npos)
                        return failed("device node {}: expected permissions of r, w and m, found \"{}\"",
                                      node.host_path, node.cgroup_permissions);
                ++count;
            }
        if (count == 0) return skipped("{}", kNoDevice);
        return passed("devices: {}", count);
    });
}

// `check` judges one group: how many of its devices it has looked at, or what is wrong.
Verdict each_group(Bench& bench, std::string_view none,
                   const std::function<Result<size_t>(const DeviceGroup&)>& check) {
    return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
        size_t count = 0;
        for (const DeviceGroup& group : groups) {
            DROVER_TRY(const size_t seen,
                       check(group).context("group " + name_of(group.vendor, group.type, group.name)));
            count += seen;
        }
        return count == 0 ? passed("{}", none) : passed("devices: {}", count);
    });
}

Verdict device_health(Bench& bench) {
    return each_group(bench, kNoDevice, [](const DeviceGroup& group) -> Result<size_t> {
        for (const Device& device : group.devices)
            if (!device.healthy && device.health_description.empty())
                return make_error(Code::Internal,
                                  "{} is unhealthy: expected a health description, found none", device.id);
        return group.devices.size();
    });
}

Verdict device_locality(Bench& bench) {
    return each_group(bench, "no device has a PCI address", [](const DeviceGroup& group) -> Result<size_t> {
        size_t located = 0;
        for (const Device& device : group.devices) {
            if (device.pci_bus_id.empty()) continue;
            if (!pci_address(device.pci_bus_id))
                return make_error(Code::Internal,
                                  "{}: expected a PCI address like \"0000:3b:00.0\", found {:?}", device.id,
                                  device.pci_bus_id);
            ++located;
        }
        return located;
    });
}

Verdict reserve_shares(Bench& bench) {
    return each_group(bench, "no device is shared", [&bench](const DeviceGroup& group) -> Result<size_t> {
        DROVER_CHECK(wire::check_groups({group}));
        const auto& sharing = group.sharing;
        const auto device = std::ranges::find_if(group.devices, &Device::healthy);
        if ((sharing.replicas < 2 && sharing.memory_mb == 0) || device == group.devices.end())
            return size_t{0};
        DROVER_TRY(PluginProcess * plugin, bench.plugin());
        const int64_t parts = std::max<int64_t>(2, sharing.replicas);
        const DeviceShare share{1.0 / static_cast<double>(parts), sharing.memory_mb / parts};
        DeviceClaim claim{"", "", "", "", smallest_healthy_set(group, *device), share};
        if (claim.device_ids.empty()) return size_t{0};
        if (group.device_class != DeviceClass::Unspecified && sharing.memory_mb == 0)
            for (const auto& id : claim.device_ids) claim.assignments[id].slots = {0};
        DROVER_TRY(const auto whole, reserve(plugin->channel(), claim.device_ids));
        DROVER_TRY(const auto first,
                   reserve_claim(plugin->channel(), claim).context("a share of " + device->id));
        DROVER_TRY(const auto second, reserve_claim(plugin->channel(), claim).context("a second share"));
        if (second != first)
            return make_error(Code::Internal,
                              "a second share of {}: expected the same response, found a different one",
                              device->id);
        if (sharing.enforced && first == whole)
            return make_error(Code::Internal,
                              "shares_enforced is declared: expected a limit for the task, found the same "
                              "response as for all of {}",
                              device->id);
        return size_t{1};
    });
}

Verdict reserve_unknown(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    auto reserved = reserve(plugin->channel(), {"no-such-device"});
    if (reserved) return failed("expected an error, found OK");
    DROVER_CHECK(plugin->info().context("after Reserve of an unknown ID"));
    return {};
}

Verdict device_figures(Bench& bench) {
    return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
        std::set<std::string> known;
        for (const DeviceGroup& group : groups)
            for (const Device& device : group.devices)
                known.insert(name_of(group.vendor, group.type, group.name) + "/" + device.id);
        if (known.empty()) return skipped("{}", kNoDevice);
        DROVER_TRY(PluginProcess * plugin, bench.plugin());
        DROVER_TRY(auto samples, device_stats(plugin->channel(), 200 * kMillisecond, 1).context("Stats"));
        for (const DeviceGroupStats& group : samples.front())
            for (const auto& [id, figures] : group.instances) {
                const std::string name = name_of(group.vendor, group.type, group.name) + "/" + id;
                if (!known.count(name))
                    return failed("expected statistics only for fingerprinted devices, found {}", name);
                if (figures.timestamp_unix_ns <= 0)
                    return failed("{}: expected a timestamp, found none", name);
                if (const int64_t percent = figures.utilization_percent.value_or(0);
                    percent < 0 || percent > 100)
                    return failed("{}: expected a utilization from 0 to 100, found {}", name, percent);
                if (const int64_t used = figures.memory_used_mb.value_or(0);
                    used < 0 || used > figures.memory_total_mb.value_or(used))
                    return failed("{}: expected the memory in use to be from 0 to the total, found {} MiB",
                                  name, used);
            }
        return {};
    });
}

}  // namespace

const std::vector<Check>& device_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"device/fingerprint", "The first fingerprint has named groups and unique device IDs", Device, Plugin,
         device_fingerprint},
        {"device/fingerprint-held", "The fingerprint stream stays open", Device, Plugin,
         device_fingerprint_held},
        {"device/reserve", "Each device can be reserved repeatedly, with the same response", Device, Plugin,
         reserve_each},
        {"device/health", "An unhealthy device has a health description", Device, Plugin, device_health},
        {"device/locality", "PCI addresses are well-formed", Device, Plugin, device_locality},
        {"device/shares", "A shared device can be reserved in parts, with a limit if shares are enforced",
         Device, Plugin, reserve_shares},
        {"device/reserve-unknown", "An unknown ID is an error, and the plugin keeps running", Device, Plugin,
         reserve_unknown},
        {"device/stats", "Statistics have timestamps, and name only known devices", Device, Plugin,
         device_figures},
    };
    return table;
}

}  // namespace drover::sdk::testing
