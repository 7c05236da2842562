// SPDX-License-Identifier: Apache-2.0
// Applies changes to the cluster CA, join tokens and enrolled machines.
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/enrollment.h"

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

Status enroll_machine(StateWriter& w, const cluster::Machine& machine) {
    if (is_enrolled(w.state(), machine)) return {};
    DROVER_CHECK(may_enroll(w.state(), machine, w.time()));
    auto token = std::make_shared<cluster::JoinToken>(*w.state().join_tokens.get(machine.token_id()));
    token->set_uses(token->uses() + 1);
    w.put<JoinTokens>(std::move(token));
    w.put<Machines>(std::make_shared<const cluster::Machine>(machine));
    return {};
}

}  // namespace

Status enrollment_change(StateWriter& w, const cmd::EnrollmentChange& change) {
    if (change.has_set_ca()) return set_cluster_ca(w, change.set_ca());
    if (change.has_enroll()) return enroll_machine(w, change.enroll());
    if (change.has_add_token())
        w.put<JoinTokens>(std::make_shared<const cluster::JoinToken>(change.add_token()));
    else
        w.remove<JoinTokens>(change.remove_token());
    return {};
}

}  // namespace drover::server
