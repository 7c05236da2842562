// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/handover.h"

#include "model/interruption.h"
#include "model/status.h"
#include "model/volumes.h"
#include "model/wire_fields.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr int kChainLengthMax = 32;  // the most links followed along a chain of replacement allocations
constexpr size_t kChainWalkMax = 100'000;
constexpr int kPreviousLink = model::Allocation::kPreviousAllocationFieldNumber;
constexpr int kNextLink = model::Allocation::kNextAllocationFieldNumber;

AllocPtr linked_alloc(const State& state, const AllocRecord& record, int link) {
    const auto id = model::wire_text(record.alloc.bytes(), link);
    return id.empty() ? nullptr : state.alloc(id);
}

// Returns true if the allocation has ever started a task. It then needs nothing more from the allocations
// that it replaced, so a walk along the replacement chain can stop at it.
bool has_started_task(const AllocRecord& record) {
    if (record.brief.client_status == model::kAllocClientRunning) return true;
    if (!record.brief.has_task_states) return false;
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    return std::ranges::any_of(alloc.task_states(),
                               [](const auto& task) { return task.second.started_at() != 0; });
}

const model::EphemeralDisk& disk_block(const AllocRecord& record) {
    const auto* group = record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
    return group ? group->ephemeral_disk() : model::EphemeralDisk::default_instance();
}

bool has_sticky_disk(const AllocRecord& record) {
    return disk_block(record).sticky() || disk_block(record).migrate();
}

bool resumes_as_gang(const AllocRecord& record) {
    const auto* group = record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
    return group && model::resumes_as_gang(*record.job, *group);
}

bool has_gang_deadline(const AllocRecord& record) {
    return !model::wire_text(record.alloc.bytes(), model::Allocation::kGangFieldNumber).empty() &&
           record.alloc->gang().deadline() != 0;
}

bool may_take_disk(const AllocRecord& record) {
    return has_sticky_disk(record) || resumes_as_gang(record);
}

// Returns the allocation that `record` replaced. A restore drops those that came and went after its snapshot;
// the snapshot's allocation before them then takes their place.
AllocPtr predecessor_of(const State& state, const AllocRecord& record) {
    const auto id = model::wire_text(record.alloc.bytes(), kPreviousLink);
    if (id.empty()) return nullptr;
    auto found = state.alloc(id);
    if (found || record.brief.create_index >= state.restored || !may_take_disk(record) ||
        has_started_task(record))
        return found;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(*record.job), [&](const AllocPtr& other) {
        if (other->brief.name == record.brief.name &&
            model::wire_text(other->alloc.bytes(), kNextLink) == record.brief.id)
            found = other;
    });
    return found;
}

// Returns `record` or its newest predecessor that has started a task, or null if there is none.
AllocPtr last_attempt(const State& state, AllocPtr record) {
    for (int length = 0; record && length < kChainLengthMax; ++length) {
        if (has_started_task(*record)) return record;
        record = predecessor_of(state, *record);
    }
    return nullptr;
}

// Returns true if the gang members that were placed together with `record` follow a shutdown, and are all on
// the nodes that have their files. If only some had them, the ranks would continue from different steps.
bool resumes_with_files(const State& state, const AllocRecord& record) {
    if (record.brief.terminal() || !resumes_as_gang(record) || has_started_task(record)) return false;
    const auto gang_of = [&](const AllocRecord& member) {
        const auto* group = model::find_group(*record.job, member.alloc.task_group());
        return group ? std::string_view(group->gang()) : std::string_view();
    };
    bool was_shut_down = false, has_moved = false;
    std::vector<AllocPtr> attempts;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(*record.job), [&](const AllocPtr& member) {
        if (member->brief.create_index != record.brief.create_index || gang_of(*member) != gang_of(record))
            return;
        const auto previous = last_attempt(state, predecessor_of(state, *member));
        if (!previous) return;
        has_moved = has_moved || previous->brief.node_id != member->brief.node_id;
        was_shut_down = was_shut_down || awaits_resumption(state, previous);
        attempts.push_back(previous);
    });
    // A peer can fail as a result of the shutdown after its victim has resumed. It then uses no attempt.
    const auto is_excused = [](const AllocPtr& one) {
        return one->brief.client_status == model::kAllocClientFailed &&
               one->brief.stop_reason == model::STOP_GANG_REQUEUED;
    };
    return !has_moved &&
           (was_shut_down || (std::ranges::any_of(attempts, is_excused) && is_resumed_gang(state, attempts)));
}

model::Handover::Predecessor describe_predecessor(const State& state, const AllocRecord& previous,
                                                  const AllocRecord& replacement) {
    model::Handover::Predecessor out;
    out.set_alloc_id(std::string(previous.brief.id));
    // If both allocations are on the same node, its client waits for the old one and moves the disk without
    // the server's help.
    if (previous.brief.node_id == replacement.brief.node_id) return out;
    const auto node = state.node(previous.brief.node_id);
    const bool reachable = !is_cut_off(node.get());
    if (!disk_block(replacement).migrate()) {
        out.set_disk_error("it is on another node, and ephemeral_disk.migrate is not set");
    } else if (!reachable) {
        out.set_disk_error("its node is down or disconnected");
    } else if (!previous.brief.terminal()) {
        out.set_disk_error("it is still in use");
    } else {
        auto& source = *out.mutable_disk();
        source.set_http_address(node->http_addr());
        source.set_tls(node->tls_enabled());
        source.set_token(model::disk_token(node->secret_id(), previous.brief.id));
    }
    return out;
}

// Adds the disks that a restore left on nodes. `previous` is the allocation whose data they supersede, or
// null.
void add_offered_disks(const State& state, const AllocRecord& record, const AllocRecord* previous,
                       model::Handover& out) {
    if (!state.last_restore || record.brief.terminal() || !has_sticky_disk(record) ||
        record.alloc.deployment_status().canary())
        return;
    for (const auto& disk : offered_disks(state, *record.job, record.brief.name, previous)) {
        if (out.predecessors_size() >= kChainLengthMax) return;
        if (model::runs_on_every_node(record.job->type()) && disk.node->id() != record.brief.node_id)
            continue;
        if (std::ranges::count(out.predecessors(), disk.alloc->id(), &model::Handover::Predecessor::alloc_id))
            continue;
        model::Allocation kept;
        kept.set_id(disk.alloc->id());
        kept.set_node_id(disk.node->id());
        kept.set_client_status(std::string(model::kAllocClientComplete));
        *out.add_predecessors() =
            describe_predecessor(state, AllocRecord(packed_alloc(kept), nullptr, false), record);
    }
}

// Follows the replacements of `record` and returns the newest, or `record` itself if it has none. Returns
// null if any replacement has started a task.
const AllocRecord* unstarted_chain_end(const State& state, const AllocRecord& record) {
    const AllocRecord* last = &record;
    for (int length = 0; length <= kChainLengthMax; ++length) {
        const auto next = linked_alloc(state, *last, kNextLink);
        if (!next) return last;
        if (has_started_task(*next)) break;
        last = next.get();
    }
    return nullptr;
}

bool expects_replacement(const State& state, const AllocRecord& record) {
    const auto job = state.job(record.brief.ns, record.brief.job_id);
    if (!job || job->stop() || is_leftover(record, *job)) return false;
    if (model::runs_to_completion(job->type()) && job->status() == model::kJobStatusDead) return false;
    if (record.brief.stop_reason == model::STOP_GANG_FAILED && job->type() == model::kJobTypeService)
        return record.alloc->next_allocation().empty();
    if (record.brief.server_terminal) return lacks_successor(*record.alloc);
    return record.brief.client_status == model::kAllocClientFailed && record.alloc->next_allocation().empty();
}

}  // namespace

model::Handover handover_of(const State& state, const AllocRecord& record, int64_t now) {
    // An allocation that is stopped because its predecessor has finished the work must never see the way
    // clear.
    const auto waits_for = [&](const AllocRecord& other) {
        return record.brief.stop_reason == model::STOP_INDEX_FINISHED || delays_successor(state, other, now);
    };
    model::Handover out;
    auto previous = record.brief.client_terminal ? nullptr : predecessor_of(state, record);
    if (!previous) add_offered_disks(state, record, nullptr, out);
    if (!record.brief.terminal() && has_gang_deadline(record) && !has_started_task(record))
        out.set_age_ns(now - record.brief.create_time);
    out.set_resumes(previous && resumes_with_files(state, record));
    // A predecessor that still runs is listed at any distance, since it shares its quota with the
    // replacement.
    for (size_t links = 0; previous && links < kChainWalkMax; ++links) {
        const bool has_room = out.predecessors_size() < kChainLengthMax;
        if (has_room) add_offered_disks(state, record, previous.get(), out);
        if (has_room || (!previous->brief.client_terminal && has_started_task(*previous))) {
            auto& predecessor = *out.add_predecessors() = describe_predecessor(state, *previous, record);
            // A client sees a local predecessor end, but only the servers know whether batch work is left.
            if (previous->brief.node_id != record.brief.node_id ||
                model::runs_to_completion(record.job->type()))
                predecessor.set_stopping(waits_for(*previous));
        }
        if (has_started_task(*previous)) break;
        previous = predecessor_of(state, *previous);
        // None of the chain has started, so none has taken the disks that a restore left.
        if (!previous) add_offered_disks(state, record, nullptr, out);
    }
    if ((record.brief.client_status == model::kAllocClientPending ||
         record.brief.client_status == model::kAllocClientUnknown) &&
        !model::wire_text(record.alloc.bytes(), model::Allocation::kAwaitedAllocationsFieldNumber).empty())
        for (const auto& id : record.alloc->awaited_allocations())
            if (const auto other = state.alloc(id); other && waits_for(*other)) out.add_awaited(id);
    const auto* last = record.brief.terminal() ? unstarted_chain_end(state, record) : nullptr;
    if (!last || !may_take_disk(*last)) return out;
    const bool placed = !last->brief.terminal();
    out.set_keep_disk(placed || expects_replacement(state, *last));
    out.set_disk_in_transit(placed && disk_block(*last).migrate() &&
                            last->brief.node_id != record.brief.node_id);
    return out;
}

bool awaits_resumption(const State& state, const AllocPtr& record) {
    const auto attempt = resumes_as_gang(*record) ? last_attempt(state, record) : nullptr;
    return attempt && model::is_shut_down(attempt->alloc.without(kAllocMetrics | kAllocResources));
}

bool follows_shutdown(const State& state, const AllocRecord& record) {
    const auto previous = predecessor_of(state, record);
    return previous && awaits_resumption(state, previous);
}

bool is_resumed_gang(const State& state, std::span<const AllocPtr> members) {
    const auto is_interrupted = [](const AllocPtr& member) {
        return member->brief.client_status == model::kAllocClientLost ||
               model::ended_by_interruption(member->alloc.without(kAllocMetrics | kAllocResources));
    };
    return std::ranges::none_of(members, is_interrupted) &&
           std::ranges::any_of(members, [&](const AllocPtr& one) { return follows_shutdown(state, *one); });
}

void link_stopping_copies(const State& state, int64_t now, cmd::Plan& plan) {
    if (plan.placements().empty() || !has(state, Feature::Handover)) return;
    std::set<std::string_view> planned;
    for (const auto& stop : plan.stops()) planned.insert(stop.alloc_id());
    const bool per_node = model::runs_on_every_node(state.job(plan.namespace_(), plan.job_id())->type());
    using Index = std::pair<std::string_view, std::string_view>;  // name and node
    std::multimap<Index, std::string_view> stopping;
    state.allocs.each_in(Allocs::ByJob, job_key(plan.namespace_(), plan.job_id()),
                         [&](const AllocPtr& record) {
                             const auto& brief = record->brief;
                             if (brief.client_terminal ? delays_successor(state, *record, now)
                                                       : brief.server_terminal || planned.contains(brief.id))
                                 stopping.emplace(Index(brief.name, per_node ? brief.node_id : ""), brief.id);
                         });
    for (auto& alloc : *plan.mutable_placements()) {
        if (alloc.deployment_status().canary()) continue;
        const auto [first, last] =
            stopping.equal_range(Index(alloc.name(), per_node ? std::string_view(alloc.node_id()) : ""));
        for (auto at = first; at != last; ++at)
            if (at->second != alloc.previous_allocation())
                alloc.add_awaited_allocations(std::string(at->second));
    }
}

bool needed_for_handover(const State& state, const AllocRecord& record) {
    const auto* last = unstarted_chain_end(state, record);
    if (!last || last == &record || (last->job && is_leftover(record, *last->job))) return false;
    if (!may_take_disk(*last)) return !last->brief.terminal() && !has_started_task(record);
    return !last->brief.terminal() || expects_replacement(state, *last);
}

}  // namespace drover::server
