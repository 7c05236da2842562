// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/members.h"

#include <set>

#include "base/files.h"
#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/version.h"
#include "proto/agent/config.pb.h"
#include "rpc/cluster_tls.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/replica/replica.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/removals.h"

namespace drover::server {
namespace {

using Tags = std::map<std::string, std::string>;

// The tag names match Nomad's, because scripts read them.
Tags own_tags(const Replica& replica) {
    const auto& config = *replica.options.config;
    const std::string address = replica.rpc_address();
    const auto rpc = parse_host_port(address.empty() ? "127.0.0.1:4647" : address);
    const int64_t expect = config.server().bootstrap_expect();
    Tags tags = {{"role", "nomad"},
                 {"region", config.region()},
                 {"dc", config.datacenter()},
                 {"build", std::string(kNomadVersion)},
                 {"drover", std::string(kVersion)},
                 {"feature_level", std::to_string(model::kFeatureLevel)},
                 {"feature_level_in_use", std::to_string(state::feature_level(*replica.store.snapshot()))},
                 {"vsn", "1"},
                 {"raft_vsn", "3"},
                 {"id", replica.log().standing().id},
                 {"rpc_addr", rpc ? rpc->host : ""},
                 {"port", rpc ? fmt::format("{}", rpc->port) : ""},
                 {"expect", fmt::format("{}", expect)}};
    if (auto machine = replica.options.tls->machine_name(); !machine.empty())
        tags["machine"] = std::move(machine);
    if (expect == 1) tags["bootstrap"] = "1";
    if (config.server().non_voting_server()) tags["nonvoter"] = "1";
    if (const auto& zone = config.server().redundancy_zone(); !zone.empty()) tags["ap_zone"] = zone;
    if (const auto& version = config.server().upgrade_version(); !version.empty())
        tags["ap_version"] = version;
    if (!build_revision.empty()) tags["drover_revision"] = build_revision;
    if (replica.options.open_http) tags["http"] = "open";
    // Enrolled machines renew their certificates at this address, and agents forward requests to it.
    if (!config.advertise().http().empty()) tags["http_addr"] = config.advertise().http();
    if (config.tls().http()) tags["http_tls"] = "1";
    if (const auto cluster = replica.store.snapshot()->cluster_id; !cluster.empty())
        tags["cluster"] = cluster;
    else if (expect == 1 && replica.log().peers().size() <= 1)
        tags["cluster"] = tags["id"];  // this server is about to bootstrap its own cluster
    if (auto id = log_id(*replica.store.snapshot()); !id.empty()) tags["log"] = std::move(id);
    if (config.server().hold_feature_level() > 0)
        tags["hold_feature_level"] = std::to_string(config.server().hold_feature_level());
    return tags;
}

model::AgentMember agent_member(const std::string& name, const HostPort& address, std::string_view status,
                                Tags tags) {
    model::AgentMember member;
    member.set_name(name);
    member.set_addr(address.host);
    member.set_port(static_cast<uint32_t>(address.port));
    member.set_status(std::string(status));
    member.set_protocol_min(1);
    member.set_protocol_max(5);
    member.set_protocol_cur(2);
    member.set_delegate_min(2);
    member.set_delegate_max(5);
    member.set_delegate_cur(4);
    member.mutable_tags()->insert(tags.begin(), tags.end());
    return member;
}

std::string_view serf_status(const gossip::Member& member) {
    return member.state() == gossip::FAILED ? "failed" : member.state() == gossip::LEFT ? "left" : "alive";
}

struct RegionServers {
    std::vector<std::string> alive;  // RPC addresses of the live servers
    std::vector<std::string> gone;   // names of servers that failed or left
};

std::map<std::string, RegionServers> servers_by_region(const gossip::Gossip* gossip) {
    std::map<std::string, RegionServers> regions;
    if (!gossip) return regions;
    for (const auto& member : gossip->members()) {
        const auto region = member.tags().find("region"), port = member.tags().find("port");
        if (region == member.tags().end() || port == member.tags().end()) continue;
        auto& servers = regions[region->second];
        if (serf_status(member) == "alive")
            servers.alive.push_back(
                join_host_port(member.host(), static_cast<int64_t>(parse_uint(port->second).value_or(0))));
        else
            servers.gone.push_back(member.name());
    }
    return regions;
}

}  // namespace

Membership::Membership(const Replica& replica) : replica_(replica) {}
Membership::~Membership() = default;

void Membership::stop_gossip() {
    gossip_ = nullptr;
    owned_gossip_.reset();
}

Status Membership::start_gossip() {
    const auto& config = *replica_.options.config;
    const auto& server = config.server();
    const auto& join = server.server_join();
    gossip::Options o;
    if (config.addresses().serf().empty()) return {};
    o.bind_host = config.addresses().serf();
    o.port = static_cast<uint16_t>(config.ports().serf());
    o.advertise = config.advertise().serf();
    o.name = config.name();
    o.region = config.region();
    o.tags = [this] { return own_tags(replica_); };
    if (!replica_.options.data_dir.empty()) o.dir = join_path(replica_.options.data_dir, "server");
    o.encrypt = server.encrypt();
    for (const auto* list : {&join.start_join(), &server.start_join()})
        o.start_join.insert(o.start_join.end(), list->begin(), list->end());
    for (const auto* list : {&join.retry_join(), &server.retry_join()})
        o.retry_join.insert(o.retry_join.end(), list->begin(), list->end());
    o.retry_interval_ns = server.has_retry_interval() ? server.retry_interval() : join.retry_interval();
    o.retry_max = server.has_retry_max() ? server.retry_max() : join.retry_max();
    o.rejoin_after_leave = server.rejoin_after_leave();
    o.give_up = replica_.options.give_up;
    o.is_removed = [this](std::string_view machine, std::string_view id) {
        return is_removed_member(*replica_.store.snapshot(), machine, id);
    };
    o.lost_regions = [this] { return lost_region_addresses(); };
    const bool alone =
        o.start_join.empty() && o.retry_join.empty() && o.encrypt.empty() && server.bootstrap_expect() == 1;
    auto started = gossip::Gossip::start(std::move(o));
    if (started) {
        owned_gossip_ = std::move(*started);
        gossip_ = owned_gossip_.get();
        return {};
    }
    if (!alone || started.error().code() != Code::AlreadyExists) return started.error();
    log::warn("server.gossip",
              "other servers cannot join this one: give it a port of its own (ports { serf })",
              {{"error", started.error().message()}});
    return {};
}

model::ServerMembers Membership::members() const {
    const auto& config = *replica_.options.config;
    model::ServerMembers out;
    out.set_server_name(config.name());
    out.set_server_region(config.region());
    out.set_server_dc(config.datacenter());
    const std::string own = config.name() + "." + config.region();
    const auto* gossip = gossip_.load();
    auto& first = *out.add_members();
    if (!gossip) {
        first = agent_member(own, parse_host_port(config.advertise().serf()).value_or(HostPort()), "alive",
                             own_tags(replica_));
        return out;
    }
    for (const auto& member : gossip->members())
        (member.name() == own ? first : *out.add_members()) = agent_member(
            member.name(), {member.host(), static_cast<int>(member.port())},
            gossip->is_leaving(member.name()) ? "leaving" : serf_status(member),
            member.name() == own ? own_tags(replica_) : Tags(member.tags().begin(), member.tags().end()));
    return out;
}

model::ServerMembers Membership::servers() const {
    const auto current = replica_.store.snapshot();
    auto out = members();
    std::vector<model::AgentMember> local;
    for (auto& member : *out.mutable_members())
        if (member_tag(member, "region") == replica_.region &&
            !is_removed_member(*current, member_tag(member, "machine"), member_tag(member, "id")))
            local.push_back(std::move(member));
    out.clear_members();
    for (auto& member : one_member_per_server(local, replica_.log().peers()))
        *out.add_members() = std::move(member);
    return out;
}

std::vector<std::string> Membership::lost_region_addresses() const {
    std::vector<std::string> addresses;
    const auto federation = replica_.store.snapshot()->federation.get("");
    if (!federation) return addresses;
    auto known = servers_by_region(gossip_);
    for (const auto& region : federation->regions())
        if (known[region.name()].alive.empty())
            addresses.insert(addresses.end(), region.gossip_addresses().begin(),
                             region.gossip_addresses().end());
    return addresses;
}

std::vector<std::string> Membership::regions() const {
    std::set<std::string> regions = {replica_.region};
    for (const auto& [name, servers] : servers_by_region(gossip_))
        if (!servers.alive.empty()) regions.insert(name);
    return {regions.begin(), regions.end()};
}

Result<std::vector<std::string>> Membership::servers_in(const std::string& region) const {
    const auto by_region = servers_by_region(gossip_);
    const auto found = by_region.find(region);
    if (found == by_region.end())
        return make_error(Code::Unknown, "No path to region \"{}\" (known: {})", region,
                          join(regions(), ", "));
    if (!found->second.alive.empty()) return found->second.alive;
    return make_error(Code::Unknown, "No path to region \"{}\": none of its servers is alive ({})", region,
                      join(found->second.gone, ", "));
}

}  // namespace drover::server
