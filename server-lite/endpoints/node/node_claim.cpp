// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/node/node_claim.h"

#include <google/protobuf/util/message_differencer.h>

#include "base/clock.h"
#include "model/node_instance.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {
namespace {

// The longest time after an agent stops that one of its heartbeats can still arrive. It exceeds the deadline
// of the heartbeat RPC.
constexpr int64_t kHeartbeatInFlightNs = 5 * kSecond;

std::string_view claim_attribute(const model::Node& node, const char* name) {
    const auto found = node.attributes().find(name);
    return found == node.attributes().end() ? std::string_view() : found->second;
}

bool is_other_instance(const model::Node& registered, std::string_view instance_id) {
    const auto current = claim_attribute(registered, model::kNodeInstanceAttribute);
    return !current.empty() && !instance_id.empty() && current != instance_id;
}

// Compares the IP address as well as the HTTP address, which may be a loopback address and so equal on all
// machines.
bool has_same_address(const model::Node& a, const model::Node& b) {
    constexpr const char* kIpAttribute = "unique.network.ip-address";
    return a.http_addr() == b.http_addr() &&
           claim_attribute(a, kIpAttribute) == claim_attribute(b, kIpAttribute);
}

}  // namespace

Status check_node_claim(const model::Node& registered, const cluster::NodeRegisterRequest& request,
                        const Heartbeats::Contact& contact) {
    if (!is_other_instance(registered, claim_attribute(request.node(), model::kNodeInstanceAttribute)) ||
        has_same_address(registered, request.node()))
        return {};
    if (contact.age_ns && *contact.age_ns + kHeartbeatInFlightNs < request.contested_ns())
        return make_error(
            Code::AlreadyExists,
            "node {} is in use by the running agent \"{}\" at {}, so one data_dir is a copy of the other: "
            "restart this agent with an empty data_dir",
            registered.id(), registered.name(), registered.http_addr());
    if (contact.overdue || is_cut_off(&registered)) return {};
    return make_error(
        Code::Aborted,
        "node {} is registered by the agent \"{}\" at {}: waiting to see whether that agent still runs",
        registered.id(), registered.name(), registered.http_addr());
}

Status check_node_instance(const model::Node& registered, const std::string& instance_id) {
    if (!is_other_instance(registered, instance_id)) return {};
    return make_error(Code::NotFound, "node {} is registered by another agent at {}", registered.id(),
                      registered.http_addr());
}

bool placement_differs(const model::Node& a, const model::Node& b) {
    auto drivers = [](const model::Node& n) {
        std::map<std::string, std::pair<bool, bool>> out;
        for (const auto& [name, d] : n.drivers()) out[name] = {d.detected(), d.healthy()};
        return out;
    };
    auto storage = [](const model::Node& n) {
        std::set<std::string> out;
        for (const auto& [id, plugin] : n.csi_node_plugins())
            if (plugin.healthy()) out.insert(id);
        return out;
    };
    auto text_map = [](const auto& m) { return std::map<std::string, std::string>(m.begin(), m.end()); };
    return a.datacenter() != b.datacenter() || a.name() != b.name() || a.node_class() != b.node_class() ||
           a.node_pool() != b.node_pool() || text_map(a.attributes()) != text_map(b.attributes()) ||
           text_map(a.meta()) != text_map(b.meta()) || drivers(a) != drivers(b) ||
           a.host_volumes_size() != b.host_volumes_size() || storage(a) != storage(b) ||
           !google::protobuf::util::MessageDifferencer::Equals(a.node_resources(), b.node_resources());
}

}  // namespace drover::server
