// SPDX-License-Identifier: Apache-2.0
#include "devices/pci/pci_device.h"

#include <set>
#include <utility>

#include "base/files.h"
#include "base/strings.h"

namespace drover::devices {

std::optional<sdk::HclSpec> PciDevice::config_schema() const {
    return pci_schema().spec();
}

Status PciDevice::set_config(std::string_view msgpack) {
    DROVER_TRY(PciConfig config, pci_schema().decode(msgpack));
    std::set<std::string> names;
    for (size_t i = 0; i < config.rules.size(); ++i) {
        DROVER_CHECK(check_rule(config.rules[i]).context(fmt::format("rule[{}]", i)));
        if (!names.insert(config.rules[i].name).second)
            return make_error(Code::InvalidArgument, "rule[{}]: name: {:?} is already used by another rule",
                              i, config.rules[i].name);
    }
    const std::lock_guard lock(mutex_);
    config_ = std::move(config);
    found_.clear();
    return {};
}

void PciDevice::scan() {
    found_.clear();
    // Maps each device file and RuleMatch::exclusive key to the first device that uses it, to detect
    // overlaps.
    std::map<std::string, std::string> taken;
    for (size_t rule = 0; rule < config_.rules.size(); ++rule) {
        std::set<std::string> seen;
        for (auto& match : find_matches(config_.rules[rule], root_)) {
            if (!seen.insert(match.device.id).second) continue;  // matched by two patterns of this rule
            std::set<std::string> parts(match.nodes.begin(), match.nodes.end());
            parts.erase("/dev/vfio/vfio");  // shared by all VFIO devices
            parts.insert(match.exclusive);
            for (const auto& part : parts) {
                const auto [first, fresh] = taken.emplace(
                    part, fmt::format("{} of rule {:?}", match.device.id, config_.rules[rule].name));
                if (fresh) continue;
                match.device.healthy = false;
                match.device.health_description = fmt::format("it overlaps with {}", first->second);
            }
            found_[{rule, match.device.id}] = match;
        }
    }
}

Result<std::vector<sdk::DeviceGroup>> PciDevice::fingerprint() {
    const std::lock_guard lock(mutex_);
    if (config_.rules.empty()) return make_error(Code::NotFound, "its configuration has no rule");
    scan();
    std::vector<sdk::DeviceGroup> groups;
    for (const auto& rule : config_.rules) {
        const auto name = split(rule.name, '/');
        auto& group = groups.emplace_back(
            sdk::DeviceGroup{name[0], name[1], name[2], {}, {}, {.replicas = rule.replicas}});
        if (rule.accelerator) group.device_class = sdk::DeviceClass::Accelerator;
        for (const auto& [key, value] : rule.attributes) group.attributes[key] = {value, ""};
    }
    bool has_read_cdi = false;
    std::set<std::string> ids;
    for (const auto& [key, match] : found_) {
        auto& device = groups[key.first].devices.emplace_back(match.device);
        // An accelerator's ID must be unique in the plugin, even that of an unhealthy duplicate.
        if (!ids.insert(device.id).second && config_.rules[key.first].accelerator) {
            device.id += fmt::format("#{}", key.first + 1);
            device.pci_bus_id.clear();
        }
        const auto& kind = config_.rules[key.first].cdi_kind;
        if (kind.empty() || !device.healthy) continue;
        if (!std::exchange(has_read_cdi, true)) cdi_.reload(root_);
        const auto name = cdi_.find(kind, device.id, match.nodes, foreign_nodes(match));
        const auto error = name ? cdi_.missing_mount(*name) : name.error().message();
        if (error.empty()) continue;
        device.healthy = false;
        device.draining = true;
        device.health_description = error;
    }
    std::erase_if(groups, [](const sdk::DeviceGroup& group) { return group.devices.empty(); });
    return groups;
}

std::vector<std::string> PciDevice::foreign_nodes(const RuleMatch& own) const {
    std::vector<std::string> out;
    for (const auto& [key, match] : found_)
        for (const auto& path : match.nodes)
            if (std::ranges::count(own.nodes, path) == 0) out.push_back(path);
    return out;
}

Result<sdk::DeviceReservation> PciDevice::reserve(const std::vector<std::string>& device_ids) {
    const std::lock_guard lock(mutex_);
    scan();
    sdk::DeviceReservation out;
    for (const auto& id : device_ids) {
        const auto found =
            std::ranges::find_if(found_, [&id](const auto& one) { return one.first.second == id; });
        if (found == found_.end()) return make_error(Code::NotFound, "there is no device {:?}", id);
        const auto& match = found->second;
        if (!match.device.healthy)
            return make_error(Code::FailedPrecondition, "{}: {}", id, match.device.health_description);
        auto type = to_upper(split(config_.rules[found->first.first].name, '/')[1]);
        std::ranges::replace_if(
            type, [](unsigned char c) { return !std::isalnum(c); }, '_');
        out.env["DROVER_DEVICES_" + type] = join(device_ids, ",");
        out.list_variables = {"DROVER_DEVICES_" + type};
        if (const auto& kind = config_.rules[found->first.first].cdi_kind; !kind.empty()) {
            DROVER_TRY(auto name,
                       cdi::Registry::load(root_).find(kind, id, match.nodes, foreign_nodes(match)));
            out.cdi_devices.push_back(std::move(name));
        }
        auto paths = match.nodes;
        // All RDMA adapters share the connection manager, which is therefore below none of them in sysfs.
        const std::string rdma_cm = "/dev/infiniband/rdma_cm";
        const auto is_rdma = [](const std::string& path) {
            return path.starts_with("/dev/infiniband/uverbs");
        };
        if (std::ranges::any_of(paths, is_rdma) && path_exists(root_ + rdma_cm)) paths.push_back(rdma_cm);
        for (const auto& path : paths)
            if (const sdk::DeviceNode node{path, root_ + path, "rw"};
                std::ranges::count(out.devices, node) == 0)
                out.devices.push_back(node);
    }
    return out;
}

}  // namespace drover::devices
