// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/apply_restore.h"

#include "base/clock.h"
#include "model/endings.h"
#include "model/node_instance.h"
#include "model/status.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/fsm/alloc_merger.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/removals.h"
#include "server-lite/state/restore.h"
#include "tls/join_token.h"

namespace drover::server {
namespace {

// How long nodes that the snapshot lacks can have their allocations adopted.
constexpr int64_t kAdoptionWindowNs = 24 * kHour;
constexpr size_t kKeptPerNodeMax = 1000;

model::HeldAllocation as_held(const AllocRecord& record) {
    model::HeldAllocation held;
    *held.mutable_alloc() = record.alloc.whole();
    held.set_job_modify_index(record.job->job_modify_index());
    held.set_job_submit_time(record.job->submit_time());
    const auto* group = model::find_group(*record.job, held.alloc().task_group());
    held.set_sticky_data(group && (group->ephemeral_disk().sticky() || group->ephemeral_disk().migrate()));
    return held;
}

// Adds the inventory's allocations that the state lacks to the node's list, those with sticky data first.
void list_kept_allocs(const State& state, const model::NodeInventory& inventory, model::Node& node) {
    auto& list = *node.mutable_restore()->mutable_kept();
    std::vector<model::KeptAllocation> all(list.begin(), list.end());
    for (const auto& held : inventory.allocs()) {
        const auto& alloc = held.alloc();
        auto& kept = all.emplace_back();
        kept.set_id(alloc.id());
        kept.set_namespace_(alloc.namespace_());
        kept.set_job_id(alloc.job_id());
        kept.set_name(alloc.name());
        kept.set_create_index(alloc.create_index());
        // A canary runs beside the allocation that has the data, and that is its index's last successor.
        const bool is_canary = alloc.deployment_status().canary();
        kept.set_sticky_data(held.sticky_data() && !is_canary);
        kept.set_replaced(!alloc.next_allocation().empty() ||
                          (is_canary && has(state, Feature::KeptEndings)));
        kept.set_ended(has(state, Feature::KeptEndings) && model::terminal(alloc));
    }
    std::erase_if(all, [&](const auto& kept) { return state.alloc(kept.id()) != nullptr; });
    std::ranges::stable_sort(all, std::greater(), [](const model::KeptAllocation& kept) {
        return std::pair(kept.sticky_data(), kept.create_index());
    });
    all.resize(std::min(all.size(), kKeptPerNodeMax));
    list.Assign(all.begin(), all.end());
}

void carry_over_machines(StateWriter& w, const State& previous, bool complete) {
    auto& state = w.state();
    // The servers that saved the snapshot may be lost. They must not return with another cluster's log.
    if (previous.machines.count_in(Machines::ByRole, tls::kServerRole) > 0)
        for (const auto& server : state.machines.in(Machines::ByRole, tls::kServerRole))
            state.machines.remove(server->id());
    if (complete) state.machines = previous.machines;
    previous.machines.each([&](std::string_view, const RowPtr<Machines>& row) { state.machines.put(row); });
    if (previous.cluster_id == state.cluster_id) state.join_tokens = previous.join_tokens;
    state.last_run_number = std::max(state.last_run_number, previous.last_run_number);
    cmd::NodeRemove revoked;
    for (const auto& id : carry_over_removals(previous, state)) revoked.add_node_ids(id);
    (void)node_remove(w, revoked);  // cannot fail
}

// Merges the previous state's nodes, with their allocations and host volumes.
void carry_over_nodes(StateWriter& w, AllocMerger& merger, const State& previous) {
    const auto& state = w.state();
    previous.nodes.each([&](std::string_view, const NodePtr& node) {
        (void)ensure_node_pool(w, node->node_pool());  // above the limit of pools, the node still works
        w.put<Nodes>(node);
    });
    // Finished work counts even if its node has been removed.
    previous.usage.each([&](std::string_view id, const UsagePtr&) {
        if (previous.node(id)) return;
        for (const auto& record : previous.node_allocs(id)) {
            model::Node gone;
            gone.set_id(std::string(id));
            gone.set_node_pool(record->job->node_pool());
            merger.merge(gone, as_held(*record), nullptr);
        }
    });
    previous.nodes.each([&](std::string_view id, const NodePtr& found) {
        model::NodeInventory inventory;
        inventory.set_node_id(found->id());
        for (const auto& volume : previous.volumes.in(Volumes::ByNode, id))
            *inventory.add_volumes() = *volume;
        merge_volumes(w, inventory, 0);
        for (const auto& record : previous.node_allocs(id))
            if (const auto saved = state.alloc(record->brief.id); !saved || !saved->brief.client_terminal)
                merger.merge(*found, *inventory.add_allocs() = as_held(*record), record->job);
        auto node = *found;
        if (owes_inventory(state, node)) list_kept_allocs(state, inventory, node);
        w.put_node(std::move(node));
    });
    carry_over_claims(w, previous);
    previous.periodic_launches.each([&](std::string_view key, const RowPtr<PeriodicLaunches>& launch) {
        if (const auto saved = state.periodic_launches.get(key); saved && saved->at() < launch->at())
            w.put<PeriodicLaunches>(launch);
    });
}

// Removes what a previous state with complete knowledge no longer has.
void drop_what_is_gone(StateWriter& w, AllocMerger& merger, const State& previous) {
    auto& state = w.state();
    const State before = state;
    before.nodes.each([&](std::string_view id, const NodePtr& node) {
        if (!previous.node(id)) w.remove_node(node->id());
    });
    before.allocs.each([&](std::string_view id, const AllocPtr& record) {
        if (!record->brief.client_terminal && !previous.alloc(id)) merger.mark_collected(record);
    });
    state.csi_volumes = previous.csi_volumes;
    state.services = {};
    previous.services.each([&](std::string_view, const ServicePtr& service) {
        if (const auto record = state.alloc(service->alloc_id()); record && !record->brief.terminal())
            w.put<ServiceRegistrations>(service);
    });
}

void await_node(StateWriter& w, model::Node node) {
    // No agent has this instance ID, so each registers again. Its version or hardware may have changed.
    (*node.mutable_attributes())[model::kNodeInstanceAttribute] = "restored";
    if (is_cut_off(&node)) return w.put_node(std::move(node));
    for (const auto& record : w.state().node_allocs(node.id()))
        if (record->brief.client_status == model::kAllocClientRunning)
            change_alloc(w, record, [](model::Allocation& alloc) {
                alloc.set_client_status(std::string(model::kAllocClientPending));
                alloc.set_client_description(std::string(model::kAwaitsMissingNode));
            });
    node.set_status(std::string(model::kNodeStatusInit));
    node.set_status_updated_at(w.time() / kSecond);
    node.mutable_restore()->set_awaited(true);
    w.put_node(std::move(node));
}

// Treats a missing node as one that has missed its heartbeat.
Status give_up_node(StateWriter& w, const std::string& node_id) {
    bool may_reconnect = false;
    for (const auto& record : w.state().node_allocs(node_id)) {
        if (record->brief.terminal()) continue;
        const auto* group = model::find_group(*record->job, record->alloc.task_group());
        may_reconnect = may_reconnect || (group && group->disconnect().lost_after() > 0);
        // The scheduler applies `disconnect` blocks only to running allocations.
        if (model::awaits_missing_node(*record->alloc))
            change_alloc(w, record, [](model::Allocation& alloc) {
                alloc.set_client_status(std::string(model::kAllocClientRunning));
            });
    }
    cmd::NodeStatus down;
    down.set_node_id(node_id);
    down.set_status(std::string(may_reconnect ? model::kNodeStatusDisconnected : model::kNodeStatusDown));
    down.set_missed_heartbeat(true);
    down.mutable_event()->set_message("Node did not return after a restore");
    down.mutable_event()->set_subsystem("Cluster");
    down.mutable_event()->set_timestamp(w.time());
    return node_status(w, down);
}

// A node releases a claim only once, and may have done so after the snapshot.
void release_ended_csi_claims(StateWriter& w, const std::string& node_id) {
    Rows<CsiVolumes>(w.state().csi_volumes).each([&](std::string_view, const RowPtr<CsiVolumes>& volume) {
        cmd::CSIChange change;
        change.set_namespace_(volume->namespace_());
        change.set_id(volume->id());
        for (const auto& claim : volume->claims())
            if (const auto record = w.state().alloc(claim.alloc_id());
                claim.node_id() == node_id && (!record || record->brief.client_terminal))
                change.mutable_release()->add_alloc_ids(claim.alloc_id());
        if (change.has_release()) (void)csi_change(w, change);  // fails only for an unknown volume
    });
}

// A node that was given up can show that its allocation had already left a sticky volume, whose data may thus
// be outdated.
void note_abandoned_volumes(StateWriter& w, const model::NodeInventory& inventory) {
    const auto& state = w.state();
    if (!has(state, Feature::UniqueVolumeClaims) || state.last_restore->lost_before() != state.restored)
        return;
    for (const auto& record : state.node_allocs(inventory.node_id())) {
        const auto& lost = record->brief;
        const auto is_sticky = [](const auto& volume) { return volume.second.sticky(); };
        const auto is_wanted = [&](const model::HeldAllocation& held) {
            return held.alloc().id() == lost.id && !model::server_terminal(held.alloc());
        };
        if (lost.stop_reason == model::STOP_NODE_LOST && lost.alloc_modify_index > state.restored &&
            model::lacks_successor(*record->alloc) &&
            std::ranges::any_of(record->alloc->volumes(), is_sticky) &&
            std::ranges::none_of(inventory.allocs(), is_wanted))
            change_alloc(w, record, [&](model::Allocation& alloc) {
                mark_stopped(w, alloc, model::STOP_REPLACED_SINCE_SNAPSHOT);
            });
    }
}

void merge_inventory(StateWriter& w, const model::Node& node, const model::NodeInventory& inventory) {
    const auto& state = w.state();
    const auto merger = w.rules().alloc_merger(w, AllocMerger::Source::Node);
    if (state.last_restore->lost_before() != 0) merge_volumes(w, inventory, state.last_restore->lost_after());
    std::set<std::string_view> held_ids;
    std::set<JobId> jobs;
    for (const auto& held : inventory.allocs()) {
        held_ids.insert(held.alloc().id());
        jobs.emplace(held.alloc().namespace_(), held.alloc().job_id());
        merger->merge(node, held, nullptr);
    }
    for (const auto& record : state.node_allocs(node.id())) {
        jobs.emplace(record->brief.ns, record->brief.job_id);
        if (node.restore().awaited() && !record->brief.client_terminal &&
            !held_ids.contains(record->brief.id))
            merger->mark_collected(record);
    }
    note_abandoned_volumes(w, inventory);
    if (node.restore().awaited()) release_ended_csi_claims(w, node.id());
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        const bool wants_node = node.status() != model::kNodeStatusReady &&
                                model::runs_on_every_node(job->type()) &&
                                (job->type() == model::kJobTypeSystem || node.restore().awaited());
        if (wants_node || jobs.contains({job->namespace_(), job->id()})) merger->evaluate_if_active(*job);
    });
}

void evaluate_all_jobs(StateWriter& w) {
    const auto merger = w.rules().alloc_merger(w, AllocMerger::Source::Servers);
    w.state().jobs.each([&](std::string_view, const JobPtr& job) { merger->evaluate_if_active(*job); });
}

}  // namespace

std::unique_ptr<AllocMerger> CommandRules::alloc_merger(StateWriter& w, AllocMerger::Source source) const {
    return std::make_unique<AllocMerger>(w, source);
}

bool continues_snapshot(const State& previous, const State& restored, uint64_t snapshot_index) {
    if (previous.cluster_id != restored.cluster_id || previous.index < snapshot_index) return false;
    const auto& last = previous.last_restore;
    return !last || snapshot_index <= last->lost_after() || snapshot_index >= last->lost_before();
}

void reconcile_restored(State& restored, const State& previous, uint64_t snapshot_index, int64_t time) {
    const bool complete = continues_snapshot(previous, restored, snapshot_index);
    const auto info = std::make_shared<cmd::RestoreInfo>();
    if (!complete) {
        info->set_lost_after(snapshot_index);
        info->set_lost_before(restored.restored);
        info->set_adopt_until(time + kAdoptionWindowNs);
    } else if (previous.last_restore) {
        *info = *previous.last_restore;
    }
    info->set_time(time);
    restored.last_restore = info;

    Changes unused;  // every reader starts afresh after a restore
    StateWriter w(restored, restored.index, time, unused);
    const auto merger = w.rules().alloc_merger(w, AllocMerger::Source::Servers);
    carry_over_machines(w, previous, complete);
    if (previous.cluster_id == restored.cluster_id) carry_over_nodes(w, *merger, previous);
    if (complete)
        drop_what_is_gone(w, *merger, previous);
    else
        Rows<Nodes>(restored.nodes).each([&](std::string_view, const NodePtr& node) {
            await_node(w, *node);
        });
    if (complete) carry_over_runs(w, previous);
    info->set_waiting(count_missing_nodes(restored) > 0);
    restart_deadlines(w);
    evaluate_all_jobs(w);
    w.finish();
}

Status node_inventory(StateWriter& w, const model::NodeInventory& inventory) {
    const auto& state = w.state();
    const auto found = state.node(inventory.node_id());
    if (!found) return Error(Code::NotFound, "node not found");
    const bool first = owes_inventory(state, *found);
    if (first && inventory.restore_index() != state.restored)
        return Error(Code::Aborted, "the inventory is not for the latest restore");
    if (!state.last_restore) return {};
    auto node = *found;
    if (first) {
        merge_inventory(w, node, inventory);
        node.mutable_restore()->set_awaited(false);
        node.mutable_restore()->set_owes_services(true);
        node.mutable_restore()->set_reported_index(state.restored);
        if (node.status() == model::kNodeStatusInit) node.set_status(std::string(model::kNodeStatusReady));
    }
    node.mutable_restore()->clear_kept();
    list_kept_allocs(state, inventory, node);
    w.put_node(std::move(node));
    return {};
}

Status restore_finish(StateWriter& w, uint64_t restore_index) {
    auto& state = w.state();
    if (!waits_for_nodes(state) || restore_index != state.restored) return {};
    for (const auto& node : missing_nodes(state)) DROVER_CHECK(give_up_node(w, node->id()));
    const auto info = std::make_shared<cmd::RestoreInfo>(*state.last_restore);
    info->set_waiting(false);
    state.last_restore = info;
    restart_deadlines(w);
    evaluate_all_jobs(w);
    return {};
}

void track_node_return(const State& state, model::Node& node) {
    const auto stored = state.node(node.id());
    node.clear_restore();
    if (stored && stored->has_restore()) *node.mutable_restore() = stored->restore();
    const bool was_ready = stored && stored->status() == model::kNodeStatusReady;
    if (node.status() == model::kNodeStatusReady && !was_ready && owes_inventory(state, node))
        node.set_status(std::string(model::kNodeStatusInit));
    if (node.restore().owes_services() && is_cut_off(&node)) node.mutable_restore()->clear_owes_services();
    if (node.restore().awaited() && node.status() != model::kNodeStatusInit)
        node.mutable_restore()->set_awaited(false);
}

}  // namespace drover::server
