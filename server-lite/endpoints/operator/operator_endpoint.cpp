// SPDX-License-Identifier: Apache-2.0
// The Operator service: Raft peers, leadership transfer, autopilot and server health.
#include "base/clock.h"
#include "base/strings.h"
#include "model/feature_level.h"
#include "proto/cluster/operator.pb.h"
#include "proto/raft/command.pb.h"
#include "server-lite/endpoints/endpoints.h"
#include "server-lite/leader/term.h"
#include "server-lite/membership/members.h"

namespace drover::server {
namespace {

using cluster::RaftServer;

// Returns the Raft peers, with their names from gossip.
cluster::RaftConfiguration raft_configuration(const Core& core) {
    cluster::RaftConfiguration out;
    const auto standing = core.log->standing();
    const auto members = server_members(core);
    for (const auto& peer : core.log->peers()) {
        auto& server = *out.add_servers();
        server.set_id(peer.id);
        server.set_address(peer.id == standing.id ? core.rpc_address() : peer.address);
        server.set_leader(standing.leader && standing.leader->id == peer.id);
        server.set_voter(peer.voter);
        server.set_raft_protocol("3");
        server.set_node("(unknown)");
        for (const auto& member : members.members())
            if (const auto id = member.tags().find("id"); id != member.tags().end() && id->second == peer.id)
                server.set_node(member.name());
    }
    return out;
}

void remove_peer(Core& core, const cluster::RemovePeerRequest& r,
                 std::function<void(Result<cluster::WriteMeta>)> done) {
    const auto members = server_members(core);
    for (const auto& member : members.members()) {
        const auto id = member.tags().find("id");
        if (id == member.tags().end() || id->second != r.id() || member.status() != "alive") continue;
        return done(make_error(Code::FailedPrecondition,
                               "server {} is alive and would rejoin immediately: stop its agent first",
                               member.name()));
    }
    const auto respond = [done = std::move(done)](Result<uint64_t> removed) {
        if (!removed) return done(std::move(removed).error());
        done(cluster::WriteMeta());
    };
    const auto peers = core.log->peers();
    const auto term = core.term();
    if (term && std::ranges::find(peers, r.id(), &raft::Peer::id) == peers.end())
        return term->upgrades.forget(r.id(), respond);
    core.log->remove_peer(r.id(), respond);
}

void transfer_leadership(Core& core, const cluster::TransferLeadershipRequest& r,
                         const std::function<void(Result<cluster::TransferLeadershipResponse>)>& done) {
    cluster::TransferLeadershipResponse response;
    const RaftServer* to = nullptr;
    const auto servers = raft_configuration(core);
    for (const auto& server : servers.servers()) {
        if (server.leader()) *response.mutable_from() = server;
        if (r.id().empty() ? server.address() == r.address() : server.id() == r.id()) to = &server;
    }
    if (to == nullptr)
        return done(make_error(Code::NotFound, "{} is not a server of this cluster",
                               r.id().empty() ? r.address() : r.id()));
    if (!to->voter())
        return done(make_error(Code::FailedPrecondition,
                               "server {} is not a voter and cannot become the leader", to->node()));
    *response.mutable_to() = *to;
    response.set_noop(to->leader());
    core.log->transfer(to->id(), [done, response](Result<uint64_t> led) {
        if (!led) return done(std::move(led).error());
        done(response);
    });
}

Status check(const model::AutopilotConfiguration& config) {
    if (config.last_contact_threshold() <= 0)
        return make_error(Code::InvalidArgument,
                          "LastContactThreshold: found {}, a duration above 0 is expected",
                          format_duration(config.last_contact_threshold()));
    if (config.server_stabilization_time() < 0)
        return make_error(Code::InvalidArgument, "ServerStabilizationTime: found {}, a duration is expected",
                          format_duration(config.server_stabilization_time()));
    return {};
}

void set_autopilot(Core& core, const cluster::SetAutopilotRequest& r,
                   std::function<void(Result<cluster::SetAutopilotResponse>)> done) {
    if (auto status = check(r.autopilot()); !status) return done(std::move(status).error());
    cmd::Command command;
    command.set_request_id(r.write().request_id());
    auto& set = *command.mutable_autopilot_set();
    *set.mutable_config() = r.autopilot();
    set.set_check(r.has_cas_index());
    set.set_cas_index(r.cas_index());
    core.propose(std::move(command), [&core, done = std::move(done)](Result<uint64_t> index) {
        if (!index && index.error().code() != Code::Aborted) return done(std::move(index).error());
        cluster::SetAutopilotResponse response;
        response.set_updated(index.has_value());
        response.mutable_meta()->set_index(index ? *index : core.store.snapshot()->index);
        done(std::move(response));
    });
}

}  // namespace

void register_operator_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& core = e.core();
    e.answer<ListRequest, RaftConfiguration>("Operator.Peers",
                                             [&core](auto, auto done) { done(raft_configuration(core)); });
    e.answer<RemovePeerRequest, WriteMeta>(
        "Operator.RemovePeer", [&core](auto r, auto done) { remove_peer(core, *r, std::move(done)); });
    e.answer<TransferLeadershipRequest, TransferLeadershipResponse>(
        "Operator.TransferLeadership", [&core](auto r, auto done) { transfer_leadership(core, *r, done); });
    e.answer<StatusRequest, ProgressResponse>("Operator.Progress", [&core](auto, auto done) {
        const auto standing = core.log->standing();
        ProgressResponse response;
        response.set_feature_level(model::kFeatureLevel);
        response.set_last_contact_ns(standing.last_contact_ns);
        // term 0 makes autopilot treat this server as unhealthy
        response.set_last_term(standing.outdated ? 0 : standing.term);
        response.set_last_index(standing.last_index);
        if (!standing.failure.empty()) return done(Error(Code::Internal, standing.failure));
        done(std::move(response));
    });
    e.read<ListRequest, AutopilotResponse>(
        "Operator.Autopilot", [](const auto&) { return Endpoints::Keys{watch::table(TableId::Autopilot)}; },
        [](const auto&, const State& s, auto& out) -> Result<uint64_t> {
            *out.mutable_autopilot() = s.autopilot();
            return s.table(TableId::Autopilot);
        });
    e.write<SetAutopilotRequest, SetAutopilotResponse>(
        "Operator.SetAutopilot", [&core](auto r, auto done) { set_autopilot(core, *r, std::move(done)); },
        [](const SetAutopilotRequest&, const State&, uint64_t index) {
            SetAutopilotResponse response;
            response.set_updated(true);
            response.mutable_meta()->set_index(index);
            return response;
        });
    e.answer<ListRequest, OperatorHealth>("Operator.Health", [&core](auto, auto done) {
        const auto term = core.term();
        if (!term) return done(Core::not_leading());
        done(term->health.report());
    });
}

}  // namespace drover::server
