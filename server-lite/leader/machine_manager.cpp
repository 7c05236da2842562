// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/machine_manager.h"

#include <algorithm>
#include <future>

#include "base/log.h"
#include "model/status.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/removals.h"
#include "tls/join_token.h"
#include "tls/machine_name.h"

namespace drover::server {
namespace {

constexpr int64_t kRecordServersNs = kSecond;
constexpr int64_t kFirstProbesNs = 3 * kSecond;  // until a new leader has heard from the live servers
constexpr int64_t kRemovalProbeTimeoutNs = 3 * kSecond;

bool records_removals(const State& current) {
    return has(current, Feature::MachineIdentity);
}

bool runs_on_machine(const State& state, const model::AgentMember& member, const cluster::Machine& machine) {
    if (const auto named = tls::parse_machine_name(member_tag(member, "machine")))
        return named->id == machine.id();
    if (!machine.server_id().empty()) return machine.server_id() == member_tag(member, "id");
    // Without a machine in the certificate, assume the last one that joined under the member's name.
    return !machine.named() && member.name() == machine.name() + "." + member_tag(member, "region") &&
           std::ranges::none_of(
               state.machines.in(Machines::ByRole, tls::kServerRole), [&](const auto& other) {
                   return other->name() == machine.name() && other->join_time() > machine.join_time();
               });
}

// Returns the recorded server ID of a machine that is not in gossip, unless another machine now runs that
// server.
std::string absent_server_id(const model::ServerMembers& servers, const cluster::Machine& machine) {
    for (const auto& member : servers.members())
        if (member_tag(member, "id") == machine.server_id()) return "";
    return machine.server_id();
}

// Calls the server, and blocks until it responds or the call times out.
bool responds_now(const Replica& replica, const std::string& address) {
    const auto cancel = std::make_shared<ports::CancelToken>();
    const auto timer = replica.timers.schedule(replica.runtime.mono_now() + kRemovalProbeTimeoutNs,
                                               [cancel] { cancel->cancel(); });
    const auto promise = std::make_shared<std::promise<bool>>();
    auto future = promise->get_future();
    const auto channel = replica.connect(address);
    ports::call<cluster::ProgressResponse>(
        *channel, "Operator.Progress", cluster::StatusRequest(),
        [promise](const Result<cluster::ProgressResponse>& response) {
            promise->set_value(response.has_value());
        },
        cancel);
    const bool responded = future.get();
    replica.timers.cancel(timer);
    return responded;
}

}  // namespace

const model::AgentMember* member_of_machine(const State& state, const model::ServerMembers& servers,
                                            const cluster::Machine& machine) {
    if (machine.role() != tls::kServerRole) return nullptr;
    const model::AgentMember* found = nullptr;
    for (const auto& member : servers.members()) {
        if (!runs_on_machine(state, member, machine)) continue;
        if (member.status() == "alive") return &member;
        if (!found || member_tag(member, "id") == machine.server_id()) found = &member;
    }
    return found;
}

void MachineManager::begin(const State& state) {
    if (!state.cluster_ca.empty() && records_removals(state) && !std::exchange(started_, true))
        term_.post([this] { record_servers(); });
}

void MachineManager::record_servers() {
    const auto state = replica_.store.snapshot();
    const auto servers = membership_.servers();
    for (const auto& machine : state->machines.in(Machines::ByRole, tls::kServerRole)) {
        const auto* member = member_of_machine(*state, servers, *machine);
        if (!member) continue;
        cmd::Command command;
        auto& next = *command.mutable_enrollment_change()->mutable_update_server() = *machine;
        next.set_server_id(member_tag(*member, "id"));
        next.set_address(member_rpc_address(*member));
        if (!member_tag(*member, "machine").empty()) next.set_named(true);
        if (next.SerializeAsString() != machine->SerializeAsString())
            term_.propose_quietly(std::move(command), "record a machine's server");
    }
    term_.after(kRecordServersNs, [this] { record_servers(); });
}

void MachineManager::remove(const cluster::Machine& machine, const std::string& request_id,
                            const raft::Consensus::Done& done) {
    const auto state = replica_.store.snapshot();
    const auto servers = membership_.servers();
    const auto* member = member_of_machine(*state, servers, machine);
    const auto server_id = member ? member_tag(*member, "id") : absent_server_id(servers, machine);
    if (server_id.empty()) return revoke(machine.id(), "", request_id, done);
    if (auto safe = check_remaining_servers(server_id); !safe) return done(std::move(safe).error());
    if (member && !records_removals(*state)) {
        if (member->status() != "failed" && member->status() != "left")
            return done(upgrades_.refusal(level_of(Feature::MachineIdentity), "removing a running server"));
        if (auto* pool = membership_.gossip()) (void)pool->force_leave(member->name(), true);
    }
    if (server_id == replica_.log().standing().id)
        return replica_.log().transfer("", [done](const Result<uint64_t>&) { done(no_leader_error()); });
    // Take the server's vote first. If its certificate were revoked while a quorum needs it, a crash between
    // the two steps would leave the cluster without a leader.
    leave_log(server_id,
              [=, this, self = term_.shared_from_this(), id = machine.id()](const Result<uint64_t>& left) {
                  if (left || left.error().code() == Code::NotFound)
                      return revoke(id, server_id, request_id, done);
                  done(left.error().code() == Code::Unavailable ? no_leader_error() : left.error());
              });
}

Status MachineManager::check_remaining_servers(const std::string& server_id) const {
    const auto own_id = replica_.log().standing().id;
    const auto reports = health_.server_reports();
    int voters = 0, responding = 0;
    for (const auto& peer : replica_.log().peers()) {
        if (!peer.voter || peer.id == server_id) continue;
        ++voters;
        // A report can be two seconds old, and the server may have failed since.
        if (peer.id == own_id || (reports.contains(peer.id) && responds_now(replica_, peer.address)))
            ++responding;
    }
    if (voters == 0)
        return Error(Code::FailedPrecondition,
                     "this is the only server that can be the leader: add another one first");
    const int needed = replica_.config.log().engine() == "etcd" ? 1 : voters / 2 + 1;
    if (responding >= needed) return {};
    if (replica_.runtime.mono_now() - elected_at_ < kFirstProbesNs) return no_leader_error();
    return make_error(
        Code::FailedPrecondition,
        "only {} of the other {} servers responded, and the cluster would need {}: start or remove the "
        "failed servers first",
        responding, voters, needed);
}

void MachineManager::leave_log(const std::string& server_id, const raft::Consensus::Done& done) {
    if (replica_.config.log().engine() == "etcd") return upgrades_.forget(server_id, done);
    replica_.log().remove_peer(server_id, done);
}

void MachineManager::revoke(const std::string& machine_id, const std::string& server_id,
                            const std::string& request_id, const raft::Consensus::Done& done) {
    const auto state = replica_.store.snapshot();
    cmd::Command command;
    command.set_request_id(request_id);
    auto& removal = *command.mutable_node_remove();
    removal.add_node_ids(machine_id);
    if (records_removals(*state)) removal.set_server_id(server_id);
    if (const auto node = state->node(machine_id))
        for (auto& eval : node_evals(replica_.runtime, *state, *node, model::kTriggerNodeUpdate))
            *removal.add_evals() = std::move(eval);
    term_.propose(std::move(command), [this, machine_id, done](Result<uint64_t> index) {
        if (index) log::info("server.ca", "removed a machine", {{"id", machine_id}});
        if (auto* pool = membership_.gossip()) pool->evict_removed();
        done(std::move(index));
    });
}

}  // namespace drover::server
