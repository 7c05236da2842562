// SPDX-License-Identifier: Apache-2.0
// The Operator service: Raft peers, leadership transfer, autopilot and server health.
#include "base/clock.h"
#include "base/strings.h"
#include "model/feature_level.h"
#include "proto/cluster/operator.pb.h"
#include "proto/raft/command.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/health/server_reporter.h"
#include "server-lite/leader/health_monitor.h"
#include "server-lite/leader/upgrade_watcher.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/membership/members.h"

namespace drover::server {
namespace {

using cluster::RaftServer;

// Returns the Raft peers, with their names from gossip.
cluster::RaftConfiguration raft_configuration(const Replica& replica, const Membership& membership) {
    cluster::RaftConfiguration out;
    const auto standing = replica.log().standing();
    const auto members = membership.servers();
    for (const auto& peer : replica.log().peers()) {
        auto& server = *out.add_servers();
        server.set_id(peer.id);
        server.set_address(peer.id == standing.id ? replica.rpc_address() : peer.address);
        server.set_leader(standing.leader && standing.leader->id == peer.id);
        server.set_voter(peer.voter);
        server.set_raft_protocol("3");
        server.set_node("(unknown)");
        for (const auto& member : members.members())
            if (member_tag(member, "id") == peer.id) server.set_node(member.name());
    }
    return out;
}

void remove_peer(Replica& replica, const Membership& membership,
                 const DutyRef<UpgradeWatcher>& current_upgrades, const cluster::RemovePeerRequest& r,
                 Reply<cluster::WriteMeta> done) {
    const auto members = membership.members();
    for (const auto& member : members.members()) {
        if (member_tag(member, "id") != r.id() || member.status() != "alive") continue;
        return done(make_error(Code::FailedPrecondition,
                               "server {} is alive and would rejoin immediately: stop its agent first",
                               member.name()));
    }
    const auto respond = [&replica, done = std::move(done)](Result<uint64_t> removed) {
        if (!removed) return done(std::move(removed).error());
        done(written_meta(replica.store.snapshot()->index));
    };
    const auto peers = replica.log().peers();
    const auto upgrades = current_upgrades();
    if (upgrades && std::ranges::find(peers, r.id(), &raft::Peer::id) == peers.end())
        return upgrades->forget(r.id(), respond);
    replica.log().remove_peer(r.id(), respond);
}

void transfer_leadership(Replica& replica, const Membership& membership,
                         const cluster::TransferLeadershipRequest& r,
                         const Reply<cluster::TransferLeadershipResponse>& done) {
    cluster::TransferLeadershipResponse response;
    const RaftServer* to = nullptr;
    const auto servers = raft_configuration(replica, membership);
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
    replica.log().transfer(to->id(), [done, response](Result<uint64_t> led) {
        if (!led) return done(std::move(led).error());
        done(response);
    });
}

Status check(const model::AutopilotConfiguration& config) {
    if (config.last_contact_threshold() <= 0)
        return make_error(Code::InvalidArgument,
                          "LastContactThreshold: found {}, expected a positive duration",
                          format_duration(config.last_contact_threshold()));
    if (config.server_stabilization_time() < 0)
        return make_error(Code::InvalidArgument, "ServerStabilizationTime: found {}, expected a duration",
                          format_duration(config.server_stabilization_time()));
    return {};
}

void set_autopilot(Replica& replica, const cluster::SetAutopilotRequest& r,
                   Reply<cluster::SetAutopilotResponse> done) {
    if (auto status = check(r.autopilot()); !status) return done(std::move(status).error());
    auto command = command_for(r.write());
    auto& set = *command.mutable_autopilot_set();
    *set.mutable_config() = r.autopilot();
    set.set_check(r.has_cas_index());
    set.set_cas_index(r.cas_index());
    replica.propose(std::move(command), [&replica, done = std::move(done)](Result<uint64_t> index) {
        if (!index && index.error().code() != Code::Aborted) return done(std::move(index).error());
        cluster::SetAutopilotResponse response;
        response.set_updated(index.has_value());
        response.mutable_meta()->set_index(index ? *index : replica.store.snapshot()->index);
        done(std::move(response));
    });
}

}  // namespace

void register_operator_endpoints(Endpoints& e, const Membership& membership,
                                 const DutyRef<HealthMonitor>& current_health,
                                 const DutyRef<UpgradeWatcher>& current_upgrades, ServerReporter& reporter) {
    using namespace cluster;
    auto& replica = e.replica();
    e.handle<ListRequest, RaftConfiguration>("Operator.Peers", [&replica, &membership](auto, auto done) {
        done(raft_configuration(replica, membership));
    });
    e.handle<RemovePeerRequest, WriteMeta>("Operator.RemovePeer",
                                           bind_handler(remove_peer, replica, membership, current_upgrades));
    e.handle<TransferLeadershipRequest, TransferLeadershipResponse>(
        "Operator.TransferLeadership", bind_handler(transfer_leadership, replica, membership));
    e.handle<StatusRequest, ProgressResponse>("Operator.Progress", [&replica, &reporter](auto, auto done) {
        const auto standing = replica.log().standing();
        ProgressResponse response;
        response.set_feature_level(model::kFeatureLevel);
        *response.mutable_report() = reporter.report();
        response.set_last_contact_ns(standing.last_contact_ns);
        // A server whose log has failed, or whose state may be older than one it has already served, reports
        // term 0, so that autopilot treats it as unhealthy.
        response.set_last_term(standing.outdated || !standing.failure.empty() ? 0 : standing.term);
        response.set_last_index(standing.last_index);
        if (!standing.failure.empty() && response.report().full_disk().empty())
            return done(Error(Code::Internal, standing.failure));
        done(std::move(response));
    });
    e.read<ListRequest, AutopilotResponse>(
        "Operator.Autopilot", [](const auto&) { return Endpoints::Keys{watch::table(TableId::Autopilot)}; },
        [](const auto&, const State& s, auto& out) -> Result<uint64_t> {
            *out.mutable_autopilot() = s.autopilot();
            return s.table(TableId::Autopilot);
        });
    e.write<SetAutopilotRequest, SetAutopilotResponse>(
        "Operator.SetAutopilot", bind_handler(set_autopilot, replica),
        [](const SetAutopilotRequest&, const State&, uint64_t index) {
            SetAutopilotResponse response;
            response.set_updated(true);
            response.mutable_meta()->set_index(index);
            return response;
        });
    e.handle<ListRequest, OperatorHealth>("Operator.Health", [current_health](auto, auto done) {
        const auto health = current_health();
        if (!health) return done(no_leader_error());
        done(health->report());
    });
}

}  // namespace drover::server
