// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/feasible.h"

#include "base/hash.h"
#include "base/strings.h"
#include "model/equal.h"
#include "model/image_tasks.h"
#include "model/isolation.h"
#include "model/node_faults.h"
#include "model/plugin_permissions.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/place/shortage.h"
#include "server-lite/scheduler/place/volume_match.h"

namespace drover::server {

bool glob_match(std::string_view pattern, std::string_view text) {
    // Only the last star need be tried again: what an earlier one took cannot help.
    size_t p = 0, t = 0, star = pattern.npos, taken = 0;
    while (t < text.size()) {
        if (p < pattern.size() && pattern[p] == '*') {
            star = p++;
            taken = t;
        } else if (p < pattern.size() && pattern[p] == text[t]) {
            ++p;
            ++t;
        } else if (star != pattern.npos) {
            p = star + 1;
            t = ++taken;
        } else {
            return false;
        }
    }
    return pattern.find_first_not_of('*', p) == pattern.npos;
}

bool in_datacenters(const model::Job& job, const model::Node& node) {
    if (job.datacenters().empty()) return true;
    for (const auto& pattern : job.datacenters())
        if (glob_match(pattern, node.datacenter())) return true;
    return false;
}

namespace {

// Kind, value and unit: for the hash only.
std::string attribute_text(const model::Attribute& a) {
    if (a.has_string()) return "s" + a.string();
    if (a.has_bool_()) return a.bool_() ? "true" : "false";
    if (a.has_int_()) return fmt::format("i{} {}", a.int_(), a.unit());
    return fmt::format("f{} {}", a.float_(), a.unit());
}

std::string plugin_option_reason(const model::TaskGroup& group, const model::Node& node) {
    for (const auto& task : group.tasks())
        if (auto reason = model::plugin_refusal(task, node); !reason.empty()) return reason;
    return {};
}

std::string missing_devices_reason(const HardwareRequest& request, const model::Node& node) {
    if (request.device_requests.empty()) return {};
    auto hardware = hardware_of(node);
    if (offer_hardware(request, hardware, {})) return {};
    // Blames CDI only if the request would fit with a complete specification.
    if (std::exchange(hardware.has_cdi_gaps, false) && offer_hardware(request, hardware, {}))
        return "no CDI specification for the GPUs; run `drover doctor` on the node";
    return kMissingDevices;
}

// Checks only named host networks, because same_for_a_kind() assumes that the default one never matters.
std::string ipv6_port_reason(const model::TaskGroup& group, const model::Node& node) {
    const auto is_published = [&](const std::string& label) {
        return std::ranges::any_of(group.tasks(), [&](const model::Task& task) {
            return model::publishes_from_ipv4_bridge(group, task, label, node);
        });
    };
    for (const auto& network : group.networks())
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports)
                if (!port.host_network().empty() && port.host_network() != "default" &&
                    is_published(port.label()) &&
                    address_of(node, port.host_network()).find(':') != std::string::npos)
                    return fmt::format("oci plugin has no bridge_subnet_ipv6 for port \"{}\"", port.label());
    return {};
}

}  // namespace

std::string constraint_text(const model::Constraint& c) {
    return fmt::format("{} {} {}", c.l_target(), c.operand().empty() ? "=" : c.operand(), c.r_target());
}

bool escapes_class(const model::Constraint& c) {
    for (std::string_view target : {std::string_view(c.l_target()), std::string_view(c.r_target())})
        for (std::string_view prefix : {"${node.unique.", "${attr.unique.", "${meta.unique.", "${unique."})
            if (target.starts_with(prefix)) return true;
    return false;
}

std::string computed_class(const model::Node& node) {
    uint64_t hash = fnv64(nullptr, 0);
    auto mix = [&](std::string_view text) {
        hash = fnv64(text.data(), text.size(), hash);
        hash = fnv64("\x1f", 1, hash);  // where one text ends
    };
    mix(node.datacenter());
    mix(node.node_class());
    mix(node.node_pool());
    auto mix_map = [&](const auto& map) {
        for (const auto& [key, value] : std::map<std::string, std::string>(map.begin(), map.end())) {
            if (key.starts_with("unique.")) continue;
            mix(key);
            mix(value);
        }
    };
    mix_map(node.attributes());
    mix("meta");
    mix_map(node.meta());
    for (const auto& device : node.node_resources().devices()) {
        mix(device.vendor());
        mix(device.type());
        mix(device.name());
        std::map<std::string, std::string> attributes;
        for (const auto& [key, value] : device.attributes()) attributes[key] = attribute_text(value);
        mix_map(attributes);
        // Feasibility depends on these IDs, and is cached for the nodes of a NodeCache::Kind.
        if (const auto ids = attributes.find(model::kCdiMissingIds); ids != attributes.end())
            mix(ids->second);
    }
    return fmt::format("v1:{}", hash);
}

GroupFeasibility::GroupFeasibility(const model::Job& job, const model::TaskGroup& group, const State* state)
    : group_(group) {
    devices_ = HardwareRequest::devices_of(group);
    for (const auto& [name, volume] : group.volumes())
        if (volume.type() != "csi" && (!state || !is_matched_late(*state, job, volume)))
            volumes_.push_back(&volume);
    auto take = [&](const auto& constraints) {
        for (const auto& c : constraints) {
            const bool escapes = escapes_class(c);
            escaped_ |= escapes;
            (escapes ? by_node_constraints_ : by_class_constraints_).push_back(&c);
        }
    };
    take(job.constraints());
    take(group.constraints());
    std::set<std::string> drivers;
    for (const auto& task : group.tasks()) {
        take(task.constraints());
        drivers.insert(task.driver());
        if (task.driver() != model::kDockerDriver || !daemon_option_.empty()) continue;
        if (const auto options = model::docker_daemon_options(task.config()); !options.empty())
            daemon_option_ = options.front();
    }
    drivers_.assign(drivers.begin(), drivers.end());
    const auto ns = state ? state->namespaces.get(job.namespace_()) : nullptr;
    if (!ns) return;
    isolation_ = required_isolation(ns->isolation());
    if (auto refusals = isolation_refusals(*ns, job, group); !refusals.empty())
        refusal_ = std::move(refusals.front());
}

bool GroupFeasibility::same_for_a_kind() const {
    for (const auto& network : group_.networks())
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports)
                if (!port.host_network().empty() && port.host_network() != "default") return false;
    for (const auto& wish : devices_.device_requests)
        for (const auto& option : wish.options)
            for (const auto& c : option.request->constraints())
                if (picks_instances(*option.request) ||
                    (c.l_target() + c.r_target()).find(".unique.") != std::string::npos)
                    return false;
    return by_node_constraints_.empty() && volumes_.empty();
}

const std::string& GroupFeasibility::reason(const model::Node& node) {
    auto [cached, fresh] = by_class_.try_emplace(node.computed_class());
    if (fresh) cached->second = class_reason(node);
    if (!cached->second.empty()) return cached->second;
    last_ = node_reason(node);
    return last_;
}

std::string GroupFeasibility::class_reason(const model::Node& node) const {
    for (const auto* c : by_class_constraints_)
        if (!check_constraint(*c, node)) return constraint_text(*c);
    if (!daemon_option_.empty() && node.attributes().contains(model::kDockerServedBy))
        return "missing Docker daemon for " + daemon_option_;
    if (auto reason = isolation_reason(node); !reason.empty()) return reason;
    return plugin_option_reason(group_, node);
}

std::string GroupFeasibility::isolation_reason(const model::Node& node) const {
    if (!refusal_.empty() || isolation_ == Isolation::Privileged) return refusal_;
    const auto level = isolation_name(isolation_);
    if (model::enforced_isolation(node) < isolation_)
        return fmt::format("node cannot enforce isolation level {}; run `drover doctor` on it", level);
    for (const auto& driver : drivers_) {
        const bool detected = node.attributes().contains("driver." + driver);
        if (!detected || model::enforced_isolation(node, driver) >= isolation_) continue;
        const bool has_oci = driver == model::kDockerDriver &&
                             model::enforced_isolation(node, model::kOciDriver) >= isolation_;
        return fmt::format("driver {} cannot enforce isolation level {}{}", driver, level,
                           has_oci ? R"(; use driver = "oci")" : "");
    }
    return {};
}

std::string GroupFeasibility::node_reason(const model::Node& node) const {
    for (const auto& driver : drivers_) {
        auto info = node.drivers().find(driver);
        if (info != node.drivers().end()) {
            if (!info->second.detected() || !info->second.healthy()) return model::kMissingDriversLabel;
            continue;
        }
        auto attribute = node.attributes().find("driver." + driver);
        if (attribute == node.attributes().end() || (attribute->second != "1" && attribute->second != "true"))
            return model::kMissingDriversLabel;
    }
    for (const auto* c : by_node_constraints_)
        if (!check_constraint(*c, node)) return constraint_text(*c);
    if (auto reason = missing_devices_reason(devices_, node); !reason.empty()) return reason;
    if (auto reason = network_or_volume_reason(node); !reason.empty()) return reason;
    // This is no reason against an update in place, which keeps its ports. The address may soon be back.
    for (const auto& network : group_.networks())
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports)
                if (!port.host_network().empty() && address_of(node, port.host_network()).empty())
                    return fmt::format("missing host network \"{}\" for port \"{}\"", port.host_network(),
                                       port.label());
    return ipv6_port_reason(group_, node);
}

std::vector<const model::Constraint*> GroupFeasibility::constraints() const {
    auto all = by_class_constraints_;
    all.insert(all.end(), by_node_constraints_.begin(), by_node_constraints_.end());
    return all;
}

bool GroupFeasibility::allows_update(const model::Node& node, const GroupFeasibility& before) const {
    // A restarted agent reports these attributes only once their source has responded.
    static constexpr std::string_view kReportedLate[] = {"${attr.vault.", "${attr.consul.",
                                                         "${attr.unique.consul.", "${attr.driver."};
    for (const auto* constraint : constraints()) {
        if (check_constraint(*constraint, node)) continue;
        const auto& target = constraint->l_target();
        const bool unreported =
            std::ranges::any_of(kReportedLate, [&](auto prefix) { return target.starts_with(prefix); }) &&
            !resolve_target(target, node);
        const auto same = [&](const auto* old) { return model::same_message(*old, *constraint); };
        if (!unreported || std::ranges::none_of(before.constraints(), same)) return false;
    }
    return network_or_volume_reason(node).empty();
}

std::string GroupFeasibility::network_or_volume_reason(const model::Node& node) const {
    for (const auto& network : group_.networks()) {
        const auto& mode = network.mode();
        bool found = mode.empty() || mode == "host" || mode == "none";
        for (const auto& have : node.node_resources().networks()) found |= have.mode() == mode;
        for (const auto& have : node.node_resources().node_networks()) found |= have.mode() == mode;
        if (!found) return "missing network";
    }
    for (const auto* volume : volumes_) {
        auto have = node.host_volumes().find(volume->source());
        if (have == node.host_volumes().end() || (have->second.read_only() && !volume->read_only()))
            return kNoVolumes;
    }
    return {};
}

namespace {

// What is wrong with a driver on a node; empty when nothing is.
std::string driver_trouble(const model::Node& node, const std::string& driver) {
    const auto info = node.drivers().find(driver);
    if (info == node.drivers().end()) return "not found";
    const auto& description = info->second.health_description();
    if (!info->second.detected()) return description.empty() ? "not found" : description;
    if (info->second.healthy()) return "";
    return model::unhealthy_driver_text(description);
}

std::string volume_trouble(const model::Node& node, const model::VolumeRequest& volume) {
    const auto have = node.host_volumes().find(volume.source());
    if (have == node.host_volumes().end()) return "not found";
    return have->second.read_only() && !volume.read_only() ? "read-only" : "";
}

}  // namespace

void GroupFeasibility::explain(const std::string& reason, const model::Node& node, Shortages& lacking) const {
    const auto note = [&](const std::string& what, const std::string& trouble) {
        if (!trouble.empty()) lacking.instead(what, trouble, node);
    };
    if (reason == model::kMissingDriversLabel)
        for (const auto& driver : drivers_)
            note(model::driver_shortage(driver), driver_trouble(node, driver));
    if (reason == kNoVolumes)
        for (const auto* volume : volumes_)
            note("host volume " + volume->source(), volume_trouble(node, *volume));
    for (const auto* list : {&by_class_constraints_, &by_node_constraints_})
        for (const auto* c : *list) {
            if (constraint_text(*c) != reason) continue;
            const bool left = c->l_target().starts_with("${");
            const auto found = resolve_target(left ? c->l_target() : c->r_target(), node);
            std::string_view closer;
            if (left && found && c->operand().starts_with(">")) closer = ">";
            if (left && found && c->operand().starts_with("<")) closer = "<";
            return lacking.instead(reason, found.value_or("nothing"), node, closer);
        }
}

}  // namespace drover::server
