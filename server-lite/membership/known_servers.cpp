// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/known_servers.h"

#include <algorithm>
#include <set>

#include "base/host_port.h"
#include "base/strings.h"
#include "model/feature_level.h"

namespace drover::server {
namespace {

cmd::KnownServer& find_or_add(std::vector<cmd::KnownServer>& servers, const std::string& id) {
    for (auto& server : servers)
        if (server.id() == id) return server;
    auto& added = servers.emplace_back();
    added.set_id(id);
    added.set_level(model::kBaseFeatureLevel);
    return added;
}

}  // namespace

std::string member_tag(const model::AgentMember& member, const std::string& name) {
    const auto found = member.tags().find(name);
    return found == member.tags().end() ? "" : found->second;
}

uint32_t announced_level(const model::AgentMember& member) {
    const auto level = parse_uint(member_tag(member, "feature_level")).value_or(0);
    return std::max(static_cast<uint32_t>(level), model::kBaseFeatureLevel);
}

std::string member_rpc_address(const model::AgentMember& member) {
    return join_host_port(member_tag(member, "rpc_addr"), parse_int(member_tag(member, "port")).value_or(0));
}

std::vector<model::AgentMember> one_member_per_server(const std::vector<model::AgentMember>& members,
                                                      const std::vector<raft::Peer>& peers) {
    const auto id_of = [](const model::AgentMember& member) { return member_tag(member, "id"); };
    const auto rank = [&](const model::AgentMember& member) {
        const auto peer = std::ranges::find(peers, id_of(member), &raft::Peer::id);
        const bool left = member.status() == "left";
        return std::tuple(!left && member.status() != "failed",
                          peer != peers.end() && peer->address == member_rpc_address(member), !left);
    };
    std::vector<model::AgentMember> chosen;
    for (const auto& member : members) {
        const auto same = std::ranges::find(chosen, id_of(member), id_of);
        if (same == chosen.end())
            chosen.push_back(member);
        else if (rank(member) > rank(*same))
            *same = member;
    }
    return chosen;
}

std::vector<cmd::KnownServer> merge_known_servers(const ServerSources& sources) {
    auto servers = sources.stored;
    std::set<std::string> left, peers, taken;
    for (const auto& member : sources.members) {
        const auto id = member.tags().find("id");
        if (id == member.tags().end()) continue;
        auto& server = find_or_add(servers, id->second);
        server.set_name(member.name());
        server.set_level(announced_level(member));
        if (member.status() == "left") left.insert(server.id());
    }
    for (const auto& peer : sources.peers) {
        auto& server = find_or_add(servers, peer.id);
        server.set_address(peer.address);
        if (const auto probe = sources.probed.find(peer.id); probe != sources.probed.end())
            server.set_level(std::max(probe->second, model::kBaseFeatureLevel));
        peers.insert(peer.id);
        taken.insert({server.name(), server.address()});
    }
    taken.erase("");
    std::erase_if(servers, [&](const cmd::KnownServer& server) {
        return !peers.contains(server.id()) && (left.contains(server.id()) || taken.contains(server.name()) ||
                                                taken.contains(server.address()));
    });
    for (auto server = servers.begin(); servers.size() > kKnownServersMax && server != servers.end();)
        server = peers.contains(server->id()) ? server + 1 : servers.erase(server);
    return servers;
}

}  // namespace drover::server
