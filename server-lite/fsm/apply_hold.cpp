// SPDX-License-Identifier: Apache-2.0
// Applies the two ways out of a hold: its release, and the return of a node to Nomad. The log orders them, so
// a node cannot go back unnoticed by a concurrent release.
#include "model/node_instance.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/ledger.h"

namespace drover::server {

void restart_deadlines(StateWriter& w) {
    const State before = w.state();
    before.deployments.each([&](std::string_view, const DeploymentPtr& found) {
        if (!model::deployment_active(found->status())) return;
        auto deployment = *found;
        for (auto& [name, group] : *deployment.mutable_task_groups())
            if (group.require_progress_by() > 0)
                group.set_require_progress_by(w.time() + group.progress_deadline());
        w.put_deployment(std::move(deployment));
    });
    before.nodes.each([&](std::string_view, const NodePtr& found) {
        if (found->drain_strategy().deadline() <= 0) return;
        auto node = *found;
        node.mutable_drain_strategy()->set_force_deadline(w.time() + node.drain_strategy().deadline());
        w.put_node(std::move(node));
    });
}

Status hold_release(StateWriter& w, const cmd::HoldRelease& command) {
    if (!w.state().on_hold()) return {};
    std::set<std::string> absent(command.absent_nodes().begin(), command.absent_nodes().end());
    w.state().nodes.each([&](std::string_view, const NodePtr& node) {
        if (node->status() != model::kNodeStatusDown &&
            !node->attributes().contains(model::kNodeInstanceAttribute))
            absent.insert(node->id());
    });
    if (!absent.empty() && !command.force())
        return make_error(Code::FailedPrecondition,
                          "{} of {} nodes have not moved or are unreachable, so their tasks could run twice. "
                          "`drover migrate status` lists them; if they are gone for good, use -force",
                          absent.size(), w.state().nodes.size());
    for (const auto& id : absent) {
        const auto found = w.state().node(id);
        if (!found || found->status() != model::kNodeStatusReady) continue;
        auto node = *found;
        node.set_status(std::string(model::kNodeStatusInit));
        w.put_node(std::move(node));
    }
    restart_deadlines(w);
    start_accounting(w);
    w.state().on_hold_since = 0;
    return {};
}

Status node_return(StateWriter& w, const std::string& node_id) {
    if (!w.state().on_hold())
        return Error(Code::FailedPrecondition, "the cluster is not on hold, so no node can go back to Nomad");
    const auto found = w.state().node(node_id);
    if (!found) return Error(Code::NotFound, "node not found");
    auto node = *found;
    if (node.mutable_attributes()->erase(model::kNodeInstanceAttribute) != 0) w.put_node(std::move(node));
    return {};
}

}  // namespace drover::server
