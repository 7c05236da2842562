// SPDX-License-Identifier: Apache-2.0
// Applies node registration, status, drain, eligibility and removal.
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/runs/attempts.h"

namespace drover::server {
namespace {

constexpr int kNodeEventsMax = 10;

void add_event(model::Node& node, const model::NodeEvent& event, uint64_t index) {
    auto* added = node.add_events();
    *added = event;
    added->set_create_index(index);
    while (node.events_size() > kNodeEventsMax) node.mutable_events()->erase(node.events().begin());
}

void lose_stopped(StateWriter& w, const std::string& node_id) {
    for (const auto& found : w.state().node_allocs(node_id))
        if (found->brief.server_terminal && !found->brief.client_terminal) w.rules().lose_stopping(w, found);
}

}  // namespace

void CommandRules::lose_stopping(StateWriter& w, const AllocPtr& record) const {
    if (w.state().node(record->brief.node_id) && must_confirm_stop(*record)) return;
    change_alloc(w, record, [&](auto& alloc) { change_client_status(w, alloc, model::kAllocClientLost); });
}

Status node_upsert(StateWriter& w, const cmd::NodeUpsert& command) {
    model::Node node = command.node();
    for (auto& [name, volume] : *node.mutable_host_volumes()) volume.set_name(name);
    node.clear_maintenance();
    const auto existing = w.state().node(node.id());
    if (existing) {
        if (!existing->secret_id().empty() && existing->secret_id() != node.secret_id())
            return make_error(Code::PermissionDenied, "node secret ID does not match. Not registering node.");
        *node.mutable_events() = existing->events();
        node.set_scheduling_eligibility(existing->scheduling_eligibility());
        if (existing->has_drain_strategy()) *node.mutable_drain_strategy() = existing->drain_strategy();
        if (existing->has_last_drain()) *node.mutable_last_drain() = existing->last_drain();
        if (existing->has_maintenance()) *node.mutable_maintenance() = existing->maintenance();
        node.set_drain(existing->drain());
        node.set_last_alloc_update_index(existing->last_alloc_update_index());
        node.set_last_missed_heartbeat_index(existing->last_missed_heartbeat_index());
        if ((existing->status() == model::kNodeStatusDown ||
             existing->status() == model::kNodeStatusDisconnected) &&
            node.status() != model::kNodeStatusDown) {
            model::NodeEvent event;
            event.set_message("Node re-registered");
            event.set_subsystem("Cluster");
            event.set_timestamp(w.time());
            add_event(node, event, w.index());
        }
    } else {
        model::NodeEvent event;
        event.set_message("Node registered");
        event.set_subsystem("Cluster");
        event.set_timestamp(w.time());
        add_event(node, event, 0);
    }
    track_node_return(w.state(), node);
    if (!existing || existing->status() != node.status())
        node.set_status_updated_at(w.time() / 1'000'000'000);
    else
        node.set_status_updated_at(existing->status_updated_at());
    DROVER_CHECK(ensure_node_pool(w, node.node_pool()));
    w.put_node(std::move(node));
    put_evals(w, command.evals());
    return {};
}

Status node_status(StateWriter& w, const cmd::NodeStatus& command) {
    const auto existing = w.state().node(command.node_id());
    if (!existing) return make_error(Code::NotFound, "node not found");
    auto node = *existing;
    node.set_status(command.status());
    track_node_return(w.state(), node);
    node.set_status_updated_at(w.time() / 1'000'000'000);
    if (command.missed_heartbeat()) node.set_last_missed_heartbeat_index(w.index());
    if (command.has_event()) add_event(node, command.event(), w.index());
    w.put_node(std::move(node));
    if (command.status() == model::kNodeStatusDown) lose_stopped(w, command.node_id());
    put_evals(w, command.evals());
    return {};
}

Status node_drain(StateWriter& w, const cmd::NodeDrain& command) {
    const auto existing = w.state().node(command.node_id());
    if (!existing) return make_error(Code::NotFound, "node not found");
    if (command.completed() && command.decided_at() > 0)
        for (const auto& record : w.state().node_allocs(command.node_id()))
            if (record->alloc->create_index() > command.decided_at() && !model::terminal(*record->alloc) &&
                record->job->type() != model::kJobTypeSystem)
                return make_error(Code::FailedPrecondition,
                                  "allocation {} was placed on node {} in the meantime", record->alloc->id(),
                                  command.node_id());
    if (command.node_modify_index() != 0 && command.node_modify_index() != existing->modify_index())
        return make_error(Code::Aborted, "node {} has changed in the meantime", command.node_id());
    auto node = *existing;
    if (command.maintenance().start_at() != 0)
        *node.mutable_maintenance() = command.maintenance();
    else if (!command.completed())
        node.clear_maintenance();
    const bool only_announces = command.has_maintenance() && !command.has_strategy();
    if (only_announces) {
        add_event(node, command.event(), w.index());
        w.put_node(std::move(node));
        return {};
    }
    auto& last = *node.mutable_last_drain();
    last.set_updated_at(w.time());
    if (command.has_strategy()) {
        *node.mutable_drain_strategy() = command.strategy();
        node.set_drain(true);
        node.set_scheduling_eligibility(std::string(model::kNodeIneligible));
        // A new drain begins, so reset the start time, even if the previous drain has only just ended.
        if (!existing->has_drain_strategy()) {
            last.set_started_at(w.time());
            node.mutable_drain_strategy()->set_started_at(w.time());
        }
        last.set_status("draining");
        *last.mutable_meta() = command.meta();
    } else {
        node.clear_drain_strategy();
        node.set_drain(false);
        if (command.mark_eligible()) node.set_scheduling_eligibility(std::string(model::kNodeEligible));
        last.set_status(command.completed() ? "complete" : "canceled");
    }
    if (command.has_event()) add_event(node, command.event(), w.index());
    w.put_node(std::move(node));
    model::DesiredTransition migrate;
    migrate.set_migrate(true);
    for (const auto& id : command.migrate()) transition(w, id, migrate);
    model::DesiredTransition urgent;
    urgent.set_urgent_stop(true);
    for (const auto& id : command.overdue()) transition(w, id, urgent);
    put_evals(w, command.evals());
    return {};
}

Status node_eligibility(StateWriter& w, const cmd::NodeEligibility& command) {
    const auto existing = w.state().node(command.node_id());
    if (!existing) return make_error(Code::NotFound, "node not found");
    if (existing->has_drain_strategy() && command.eligibility() == model::kNodeEligible)
        return make_error(Code::InvalidArgument,
                          "node {} is draining: stop the drain first with `drover node drain -disable`",
                          command.node_id());
    auto node = *existing;
    node.set_scheduling_eligibility(command.eligibility());
    if (command.has_event()) add_event(node, command.event(), w.index());
    w.put_node(std::move(node));
    put_evals(w, command.evals());
    return {};
}

Status node_remove(StateWriter& w, const cmd::NodeRemove& command) {
    for (const auto& id : command.node_ids()) {
        collect_node_volumes(w, id);
        w.remove_node(id);
        remove_enrollment(w, id, command.server_id());
        lose_stopped(w, id);
    }
    put_evals(w, command.evals());
    return {};
}

}  // namespace drover::server
