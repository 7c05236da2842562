// SPDX-License-Identifier: Apache-2.0
// Refresher: runs the cheap detectors again, and replaces their parts of the node.
#include <google/protobuf/util/message_differencer.h>

#include <algorithm>

#include "base/host_port.h"
#include "base/interfaces.h"
#include "cgroup/cgroup.h"
#include "fingerprint/detector.h"
#include "fingerprint/fingerprint.h"
#include "fingerprint/rdma.h"
#include "model/local_address.h"
#include "model/node_conditions.h"

namespace drover::fingerprint {
namespace {

constexpr const char* kOnlineCoresFile = "/sys/devices/system/cpu/online";
constexpr const char* kDefaultAddressAttribute = "unique.network.ip-address";

// Replaces the node's attributes that begin with the prefix by those of `fresh`.
void replace_attributes(model::Node& node, const model::Node& fresh, std::string_view prefix) {
    auto& attributes = *node.mutable_attributes();
    for (auto next = attributes.begin(); next != attributes.end();)
        next = next->first.starts_with(prefix) ? attributes.erase(next) : std::next(next);
    for (const auto& [name, value] : fresh.attributes())
        if (name.starts_with(prefix)) attributes[name] = value;
}

// Replaces the networks of mode "host", which come first.
template <class Networks>
void replace_host_networks(Networks& networks, Networks fresh) {
    for (const auto& network : networks)
        if (network.mode() != "host") *fresh.Add() = network;
    networks = std::move(fresh);
}

bool has_usable_address(const model::Node& node) {
    const auto found = node.attributes().find(kDefaultAddressAttribute);
    return found != node.attributes().end() && !model::is_local_address(found->second);
}

void drop_default_address(model::Node& node) {
    if (node.mutable_attributes()->erase(kDefaultAddressAttribute) == 0) return;
    model::add_condition(node, {model::ConditionKind::NoAddress, "", "only a local address is left"});
    node.mutable_node_resources()->clear_networks();
    for (auto& network : *node.mutable_node_resources()->mutable_node_networks()) {
        auto& addresses = *network.mutable_addresses();
        const auto is_default = [](const auto& address) { return address.alias() == "default"; };
        addresses.erase(std::remove_if(addresses.begin(), addresses.end(), is_default), addresses.end());
    }
}

// Returns nothing if the interfaces cannot be read.
std::optional<bool> has_advertised_address(const agentconfig::AgentConfig& config) {
    const auto advertised = parse_host_port(config.advertise().http());
    const auto own = interface_addresses();
    if (!advertised || !own) return std::nullopt;
    return std::ranges::count(*own, advertised->host, &InterfaceAddress::ip) > 0;
}

}  // namespace

Refresher::Refresher(const agentconfig::AgentConfig& config, std::string root)
    : config_(config),
      root_(std::move(root)),
      online_cores_(read_line({config_, "", root_}, kOnlineCoresFile)) {
    const auto& bound = config_.addresses().http();
    advertises_own_address_ =
        (bound == "0.0.0.0" || bound == "::") && has_advertised_address(config_).value_or(false);
}

bool Refresher::refresh(model::Node& node) {
    const Input input{config_, "", root_};
    const model::Node before = node;
    if (is_wanted(input, "network")) refresh_addresses(node);
    const bool memory_changed = is_wanted(input, "memory") && refresh_memory(node);
    const auto online = read_line(input, kOnlineCoresFile);
    // Reading the topology is expensive. It also has the memory of each NUMA node.
    if ((std::exchange(online_cores_, online) != online || memory_changed) && is_wanted(input, "cpu"))
        refresh_cores(node);
    for (const Detector& detector : {Detector{"hugepages", detect_hugepages}, Detector{"rdma", detect_rdma}})
        if (is_wanted(input, std::string(detector.name))) static_cast<void>(detector.run(input, node));
    return !google::protobuf::util::MessageDifferencer::Equals(before, node);
}

void Refresher::refresh_addresses(model::Node& node) {
    model::Node fresh;
    if (const auto found = detect_network({config_, "", root_}, fresh); !found) {
        // Only a configured interface that has gone is a result. Any other error leaves the addresses
        // unknown.
        if (found.error().code() != Code::InvalidArgument) return;
        model::add_condition(fresh, {model::ConditionKind::NoAddress, "", found.error().message()});
    }
    // Ports that were placed on loopback or a link-local address during an outage would stay there.
    had_usable_address_ |= has_usable_address(node);
    if (had_usable_address_ && !has_usable_address(fresh)) {
        if (config_.server().enabled()) return;  // it can still run tasks, like a laptop that is offline
        drop_default_address(fresh);
    }
    auto& resources = *node.mutable_node_resources();
    replace_host_networks(*resources.mutable_networks(), fresh.node_resources().networks());
    replace_host_networks(*resources.mutable_node_networks(), fresh.node_resources().node_networks());
    replace_attributes(node, fresh, kDefaultAddressAttribute);
    model::remove_conditions(node, model::ConditionKind::NoAddress);
    for (const auto& condition : model::conditions_of(fresh)) model::add_condition(node, condition);

    const auto advertised = parse_host_port(config_.advertise().http());
    if (!advertises_own_address_ || !advertised) return;
    const auto& ip = (*fresh.mutable_attributes())[kDefaultAddressAttribute];
    // The agent may listen on IPv4 only.
    const bool can_replace = ip.find('.') != std::string::npos && !model::is_local_address(ip);
    if (ip == advertised->host || has_advertised_address(config_).value_or(true))
        node.set_http_addr(config_.advertise().http());
    else if (can_replace)
        node.set_http_addr(join_host_port(ip, advertised->port));
    if (node.attributes().contains("unique.advertise.address"))
        set_attribute(node, "unique.advertise.address", node.http_addr());
}

// Ignores changes below 1%, which a balloon driver makes all the time.
bool Refresher::refresh_memory(model::Node& node) const {
    model::Node fresh;
    if (!detect_memory({config_, "", root_}, fresh)) return false;
    const int64_t known_mb = node.node_resources().memory().memory_mb();
    if (std::abs(fresh.node_resources().memory().memory_mb() - known_mb) * 100 <= known_mb) return false;
    *node.mutable_node_resources()->mutable_memory() = fresh.node_resources().memory();
    replace_attributes(node, fresh, "memory.totalbytes");
    return true;
}

void Refresher::refresh_cores(model::Node& node) const {
    model::Node fresh;
    if (!detect_cpu({config_, "", root_}, fresh)) return;
    const auto& known = node.node_resources().cpu().reservable_cpu_cores();
    // With cgroup v1, the kernel does not add a new core to the cpusets that exist, so tasks could not use
    // it.
    if (cgroup::mounted().version == cgroup::Version::V1 &&
        !std::ranges::includes(known, fresh.node_resources().cpu().reservable_cpu_cores()))
        return;
    *node.mutable_node_resources()->mutable_cpu() = fresh.node_resources().cpu();
    *node.mutable_node_resources()->mutable_processors() = fresh.node_resources().processors();
    for (const char* prefix : {"cpu.", "numa."}) replace_attributes(node, fresh, prefix);
}

}  // namespace drover::fingerprint
