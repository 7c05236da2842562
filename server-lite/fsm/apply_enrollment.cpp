// SPDX-License-Identifier: Apache-2.0
// Applies changes to the cluster CA, join tokens, enrolled machines and federated regions.
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/enrollment.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/removals.h"

namespace drover::server {
namespace {

Status set_cluster_ca(StateWriter& w, cmd::StoredCA ca) {
    const auto current = w.state().cluster_ca.get("");
    const auto root_key = w.state().active_root_key();
    if (ca.modify_index() != (current ? current->modify_index() : 0) || !root_key ||
        root_key->key_id() != ca.root_key_id())
        return Error(Code::Aborted, "the cluster CA or the root key changed in the meantime: try again");
    ca.set_modify_index(w.index());
    w.put<ClusterCa>(std::make_shared<const cmd::StoredCA>(std::move(ca)));
    return {};
}

void use_join_token(StateWriter& w, const std::string& id) {
    auto token = std::make_shared<cluster::JoinToken>(*w.state().join_tokens.get(id));
    token->set_uses(token->uses() + 1);
    w.put<JoinTokens>(std::move(token));
}

Status enroll_machine(StateWriter& w, const cluster::Machine& machine) {
    if (is_enrolled(w.state(), machine)) return {};
    DROVER_CHECK(may_enroll(w.state(), machine, w.time()));
    use_join_token(w, machine.token_id());
    w.put<Machines>(std::make_shared<const cluster::Machine>(machine));
    return {};
}

Status update_server(StateWriter& w, const cluster::Machine& update) {
    const auto known = w.state().machines.get(update.id());
    if (!known || known->join_time() != update.join_time()) return {};
    auto machine = std::make_shared<cluster::Machine>(*known);
    machine->set_server_id(update.server_id());
    machine->set_address(update.address());
    machine->set_named(update.named());
    w.put<Machines>(std::move(machine));
    return {};
}

Status set_federation(StateWriter& w, const cmd::FederationChange& change) {
    const auto current = w.state().federation.get("");
    if (change.federation().modify_index() != (current ? current->modify_index() : 0))
        return Error(Code::Aborted, "the federation changed in the meantime: try again");
    if (!change.join_token_id().empty()) {
        const auto token = w.state().join_tokens.get(change.join_token_id());
        if (!token) return unknown_join_token();
        DROVER_CHECK(check_usable(*token, w.time()));
        use_join_token(w, token->id());
    }
    if (const auto global = w.state().access_tokens.get(change.local_token_id())) {
        auto local = *global;
        local.set_global(false);
        put_row<AccessTokens>(w, std::move(local));
    }
    auto federation = std::make_shared<cmd::StoredFederation>(change.federation());
    federation->set_modify_index(w.index());
    w.put<Federation>(std::move(federation));
    return {};
}

// Forgets the oldest tenth of a role's removals at the limit, so that clients never displace servers.
void limit_removals(StateWriter& w, const std::string& role) {
    const auto& rows = w.state().removed_machines;
    if (rows.count_in(RemovedMachines::ByRole, role) < kMachinesMax) return;
    auto oldest = rows.in(RemovedMachines::ByRole, role);
    std::ranges::stable_sort(oldest, {}, [](const auto& removed) { return removed->remove_time(); });
    oldest.resize(kMachinesMax / 10);
    for (const auto& removed : oldest) w.remove<RemovedMachines>(removed->id());
}

}  // namespace

void remove_enrollment(StateWriter& w, const std::string& machine_id, const std::string& server_id) {
    const auto machine = w.state().machines.get(machine_id);
    w.remove<Machines>(machine_id);
    if (!machine || !has(w.state(), Feature::MachineIdentity)) return;
    limit_removals(w, machine->role());
    auto removed = std::make_shared<cluster::RemovedMachine>();
    removed->set_id(machine_id);
    // A retried enrollment can have signed a certificate with a later join time than the stored one.
    removed->set_join_time(std::max(machine->join_time(), w.time()));
    removed->set_role(machine->role());
    removed->set_server_id(server_id);
    removed->set_remove_time(w.time());
    w.put<RemovedMachines>(std::move(removed));
}

Status enrollment_change(StateWriter& w, const cmd::EnrollmentChange& change) {
    if (change.has_set_ca()) return set_cluster_ca(w, change.set_ca());
    if (change.has_enroll()) return enroll_machine(w, change.enroll());
    if (change.has_update_server()) return update_server(w, change.update_server());
    if (change.has_set_federation()) return set_federation(w, change.set_federation());
    if (change.has_add_token())
        w.put<JoinTokens>(std::make_shared<const cluster::JoinToken>(change.add_token()));
    else
        w.remove<JoinTokens>(change.remove_token());
    return {};
}

}  // namespace drover::server
