// SPDX-License-Identifier: Apache-2.0
// System and sysbatch jobs: one allocation of each group on every node that suits.
#include "model/canonicalize.h"
#include "model/endings.h"
#include "model/equal.h"
#include "model/implied.h"
#include "model/interruption.h"
#include "model/job_compare.h"
#include "model/runs.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/place/volume_match.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/prefetch.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/run_controls.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/scheduler/version_placers.h"
#include "server-lite/serving/serving.h"

namespace drover::server::detail {
namespace {

// What a group has, by what becomes of it.
struct Sorted {
    AllocSet keep;  // as they are
    std::vector<AllocPtr> in_place;
    std::vector<PlaceWish> replace;
    std::vector<LaterWish> later;
    bool matches_no_node = false;  // the job's version, which is then most likely a mistake
};

PlaceWish replacement(const model::TaskGroup& group, const AllocPtr& record) {
    return {record->alloc->name(), &group, record, StopWish{record, model::STOP_UPDATING, ""}, false};
}

// Returns true if a constraint that the user wrote excludes the node. Anything else that the node lacks, such
// as a volume, a driver or a plugin option, is no request to leave it. The update fails there, and the old
// version keeps running.
bool is_taken_off(const model::Job& job, const model::TaskGroup& group, const model::Node& node) {
    model::Job implied;
    (*implied.add_task_groups() = group).clear_constraints();
    model::add_implied_constraints(implied);
    const auto excludes = [&](const auto& owner) {
        return std::ranges::any_of(owner.constraints(), [&](const model::Constraint& constraint) {
            const auto same = [&](const auto& other) { return model::same_message(other, constraint); };
            return !check_constraint(constraint, node) &&
                   std::ranges::none_of(implied.task_groups(0).constraints(), same);
        });
    };
    return excludes(job) || excludes(group) || std::ranges::any_of(group.tasks(), excludes);
}

bool matches_no_node(const Work& work, const model::TaskGroup& group) {
    bool matches = false;
    work.state.nodes.each([&](std::string_view, const NodePtr& node) {
        matches = in_pool(*work.job, *node) && in_datacenters(*work.job, *node) &&
                  !is_taken_off(*work.job, group, *node);
        return !matches;
    });
    return !matches;
}

// Returns true if another allocation has the node's share of what must be distinct.
bool lost_to_a_peer(const model::AllocationMetric& metric) {
    return std::ranges::any_of(metric.constraint_filtered(), [](const auto& filter) {
        const auto kind = model::label_kind(filter.first);
        return kind == model::LabelKind::DistinctHosts || kind == model::LabelKind::DistinctProperty;
    });
}

// What becomes of one live allocation; its node needs no other.
void settle(Work& work, const Fallback& fallback, const model::TaskGroup& group, const AllocPtr& record,
            Sorted& sorted) {
    auto& desired = work.desired[group.name()];
    const auto& alloc = *record->alloc;
    const auto node = work.state.node(alloc.node_id());
    auto stop = [&](model::StopReason reason, std::string_view client_status = "") {
        add_stop(work, *record, reason, client_status);
        desired.set_stop(desired.stop() + 1);
    };
    if (alloc.desired_transition().migrate())
        return stop(node && node_ready(*node) ? model::STOP_MIGRATING : model::STOP_NODE_TAINTED);
    if (is_cut_off(node.get()) || is_unknown(alloc)) {
        if (!survives_disconnect(*record, node.get(), work.now))
            return stop(model::STOP_NODE_LOST, model::kAllocClientLost);
        if (!is_unknown(alloc)) {
            work.out.plan.add_disconnected(alloc.id());
            desired.set_disconnect(desired.disconnect() + 1);
        }
        if (const auto end = disconnect_deadline(*record, work.now);
            end && lacks_follow_up(work.state, alloc, work.now))
            sorted.later.push_back({record, *end, model::kTriggerMaxDisconnectTimeout});
        return;
    }
    const bool changed = record->job->job_modify_index() != work.job->job_modify_index();
    // A withheld version neither stops nor changes allocations. The rollout has no room for this replacement.
    if (changed && (fallback.applies(group) || sorted.matches_no_node))
        return sorted.replace.push_back(replacement(group, record));
    if (!in_pool(*work.job, *node) || !in_datacenters(*work.job, *node)) return stop(model::STOP_NOT_NEEDED);
    if (!changed) {
        desired.set_ignore(desired.ignore() + 1);
        sorted.keep.emplace(alloc.id(), record);
        return;
    }
    if (!work.placer->suits(group, *node, *record) && is_taken_off(*work.job, group, *node))
        return stop(model::STOP_NOT_NEEDED);
    if (model::group_update(*record->job, *work.job, group.name()) == model::GroupUpdate::InPlace)
        sorted.in_place.push_back(record);
    else
        sorted.replace.push_back(replacement(group, record));
}

// What cannot stay as it is gets a successor on its node, or leaves it.
void check_in_place(Work& work, const model::TaskGroup& group, Sorted& sorted) {
    if (sorted.in_place.empty()) return;
    const auto staying = work.placer->staying(group, sorted.in_place);
    std::erase_if(sorted.in_place, [&](const AllocPtr& record) {
        if (staying.contains(record->alloc->id())) return false;
        sorted.replace.push_back(replacement(group, record));
        return true;
    });
    auto& desired = work.desired[group.name()];
    desired.set_in_place_update(desired.in_place_update() + sorted.in_place.size());
}

// Returns true if the node has no such volume, driver or device at all, rather than one that is unavailable.
bool lacks_for_good(const Work& work, const model::TaskGroup& group, const model::Node& node) {
    const auto lacks_volume = [&](const auto& request) {
        const auto& source = request.second.source();
        const auto has_name = [&](const auto& volume) { return volume->name() == source; };
        return request.second.type() != "csi" && !request.second.per_alloc() &&
               !node.host_volumes().contains(source) &&
               std::ranges::none_of(work.state.volumes.in(Volumes::ByNode, node.id()), has_name);
    };
    const auto lacks_plugin = [&](const model::Task& task) {
        return !node.drivers().contains(task.driver()) ||
               (!task.resources().devices().empty() && node.node_resources().devices().empty());
    };
    return std::ranges::any_of(group.volumes(), lacks_volume) ||
           std::ranges::any_of(group.tasks(), lacks_plugin);
}

// Once the new version is healthy somewhere, the job leaves the nodes that can never run it.
void leave_unsuitable(Work& work, const Rollout& rollout, const model::TaskGroup& group, Sorted& sorted) {
    const auto* part = rollout.part_of(group.name());
    if (!part || part->healthy_allocs() == 0 || rollout.held() || rollout.canaries(group, true) > 0) return;
    auto& desired = work.desired[group.name()];
    const auto leave = [&](const PlaceWish& wish) {
        const auto node = work.state.node(wish.previous->brief.node_id);
        // What the running version needs must have been there, and may return.
        if (!lacks_for_good(work, group, *node) || lacks_for_good(work, group_of(*wish.previous), *node))
            return false;
        add_stop(work, *wish.previous, model::STOP_NOT_NEEDED);
        return true;
    };
    desired.set_stop(desired.stop() + std::erase_if(sorted.replace, leave));
}

// A node that accepts no placements keeps the old version. Becoming eligible evaluates the job again.
void defer_ineligible(Work& work, const model::TaskGroup& group, Sorted& sorted) {
    const size_t deferred = std::erase_if(sorted.replace, [&](const PlaceWish& wish) {
        return !node_ready(*work.state.node(wish.previous->alloc->node_id()));
    });
    auto& desired = work.desired[group.name()];
    desired.set_ignore(desired.ignore() + deferred);
}

// Returns true if the node has the group's volumes, but other allocations hold them for now.
bool awaits_volumes(const Work& work, const PlaceWish& wish, const std::string& node_id,
                    const model::AllocationMetric& metric) {
    if (!metric.constraint_filtered().contains(kNoVolumes)) return false;
    VolumeMatch volumes(work.state, *work.job, *wish.group);
    volumes.set_name(wish.name);
    const auto node = work.state.node(node_id);
    return GroupFeasibility(*work.job, *wish.group, &work.state).reason(*node).empty() &&
           volumes.on(*node, NodeUsage{});
}

// A system job has no reschedule block, and is retried with the default delays of a service.
const model::TaskGroup& retry_rules() {
    static const model::TaskGroup kRules = [] {
        model::Job service;
        service.add_task_groups();
        model::canonicalize_api(service);
        return service.task_groups(0);
    }();
    return kRules;
}

enum class Placing { Done, NoRoom, Unfit };  // Unfit: the node can never take it

Placing place_on(Work& work, VersionPlacers& placers, const PlaceWish& wish, const std::string& node_id) {
    if (work.prefetch->holds(wish)) return Placing::Done;  // it keeps its turn in the rollout
    if (wish.stop) work.placer->stopped(*wish.stop->alloc);
    PlaceRequest request{wish.group, {}, "", node_id, wish.name};
    model::AllocationMetric metric;
    auto option = placers.select(wish, std::move(request), metric);
    if (!option) {
        if (wish.stop) work.placer->restored(*wish.stop->alloc);
        if (metric.nodes_filtered() > 0 && metric.nodes_exhausted() == 0 &&
            (!wish.stop || wish.earlier || lost_to_a_peer(metric)) &&
            !awaits_volumes(work, wish, node_id, metric))
            return Placing::Unfit;
        add_failure(work, wish.group->name(), std::move(metric));
        return Placing::NoRoom;
    }
    auto alloc = new_alloc(work, *wish.group, wish.name, std::move(*option), std::move(metric));
    placers.record(wish, alloc.id());
    if (wish.canary) alloc.mutable_deployment_status()->set_canary(true);
    if (wish.previous) alloc.set_previous_allocation(wish.previous->alloc->id());
    if (wish.reschedule)
        *alloc.mutable_reschedule_tracker() = next_tracker(*wish.previous->alloc, retry_rules(), work.now);
    if (wish.stop) plan_stop(work, *wish.stop->alloc, wish.stop->reason);
    work.placer->placed(alloc);
    *work.out.plan.add_placements() = std::move(alloc);
    return Placing::Done;
}

// Returns true if the replacement is placed.
bool replace(Work& work, VersionPlacers& placers, const PlaceWish& wish) {
    auto& desired = work.desired[wish.group->name()];
    const auto result = place_on(work, placers, wish, wish.previous->alloc->node_id());
    if (result == Placing::Unfit) {
        add_stop(work, *wish.previous, model::STOP_NOT_NEEDED);
        desired.set_stop(desired.stop() + 1);
        return false;
    }
    desired.set_destructive_update(desired.destructive_update() + 1);
    if (wish.canary) desired.set_canary(desired.canary() + 1);
    return result == Placing::Done;
}

// Replaces at most `most` allocations, as the budget allows. Those without room do not hold the others up.
void replace_some(Work& work, VersionPlacers& placers, Rollout& rollout, const model::TaskGroup& group,
                  const Sorted& sorted, int64_t most, bool canaries) {
    if (sorted.replace.empty()) return;
    std::set<std::string_view> leaving;
    for (const auto& stop : work.out.plan.stops())
        if (stop.reason() != model::STOP_MIGRATING) leaving.insert(stop.alloc_id());
    StopBudget budget(work.state, *work.job, group, {StopOperation::Update, work.now}, leaving);
    std::vector<AllocPtr> outdated;
    std::ranges::transform(sorted.replace, std::back_inserter(outdated), &PlaceWish::previous);
    budget.sort(outdated);
    auto& desired = work.desired[group.name()];
    for (const auto& record : outdated) {
        auto wish = replacement(group, record);
        wish.canary = canaries;
        if (most <= 0 || !rollout.admits(group, budget, *record)) {
            desired.set_ignore(desired.ignore() + 1);
        } else if (replace(work, placers, wish)) {
            budget.take(*record);
            --most;
        }
    }
}

// A node has room for one, so a canary takes the place of the old allocation; `canary` is a percentage of the
// nodes to be updated. Answers how many canaries there are to be; 0: none, or they were promoted.
int64_t replace_in_steps(Work& work, VersionPlacers& placers, Rollout& rollout, const model::TaskGroup& group,
                         Sorted& sorted) {
    int64_t wanted = rollout.canaries(group, !sorted.replace.empty());
    if (wanted == 0) {
        replace_some(work, placers, rollout, group, sorted, INT64_MAX, false);
        return 0;
    }
    if (!rollout.part_of(group.name()))
        wanted = std::min(group.update().max_parallel(), (wanted * std::ssize(sorted.replace) + 99) / 100);
    const auto there = std::ranges::count_if(sorted.keep, [&](const auto& one) {
        return one.second->alloc->deployment_status().canary() && rollout.tries(*one.second->alloc);
    });
    replace_some(work, placers, rollout, group, sorted, wanted - there, true);
    return wanted;
}

// A canary has displaced its node's old allocation, so rejecting it must bring the good version back. The
// same holds for nodes that got the new version by joining before the promotion.
void replace_rejected(Work& work, VersionPlacers& placers, const Rollout& rollout, const Fallback& fallback,
                      const model::TaskGroup& group, Sorted& sorted) {
    const auto good = fallback.good_version(group.name());
    if (!good) return;
    std::vector<PlaceWish> wishes;
    const auto reject = [&](const AllocPtr& record) {
        const bool unpromoted =
            record->alloc->deployment_status().canary() ||
            (rollout.canaries(group, true) > 0 && record->job->version() == work.job->version());
        if (!unpromoted || record->job->version() <= good->version() ||
            !node_ready(*work.state.node(record->brief.node_id)))
            return false;
        wishes.push_back(fallback.downgrade(replacement(group, record)));
        wishes.back().stop->reason = model::STOP_DEPLOYMENT_FAILED;
        return true;
    };
    auto& desired = work.desired[group.name()];
    desired.set_ignore(desired.ignore() -
                       std::erase_if(sorted.keep, [&](const auto& one) { return reject(one.second); }));
    std::erase_if(sorted.replace, [&](const PlaceWish& wish) { return reject(wish.previous); });
    for (const auto& wish : wishes) replace(work, placers, wish);
}

// Returns the nodes that should run the group, if it fits.
std::vector<NodePtr> target_nodes(Work& work, VersionPlacers& placers, const Rollout& rollout,
                                  const Fallback& fallback, const model::TaskGroup& group) {
    if (!fallback.applies(group)) return work.placer->nodes();
    if (rollout.failed()) return placers.nodes(fallback.good_version(group.name()));
    // A pause does not bring the job back to nodes that the update has removed it from.
    auto nodes = work.placer->nodes();
    GroupFeasibility feasibility(*work.job, group, &work.state);
    std::erase_if(nodes, [&](const NodePtr& node) { return !feasibility.reason(*node).empty(); });
    return nodes;
}

// Returns true if a sysbatch group does not run again on the node. `previous` may be null.
bool has_finished(const Work& work, const RunResults& results, const model::TaskGroup& group,
                  const std::string& node_id, const AllocPtr& previous) {
    const auto& outcome = results.at(group.name(), results.index_of_node(group.name(), node_id)).outcome();
    if (outcome.empty())
        return previous && !model::allows_requeue(group) && is_interrupted(work.state, *work.job, *previous);
    if (!is_requeued(outcome, group)) return true;
    // The result of a run that had already ended does not show a late success.
    const bool has_succeeded = previous && has_outcome(work) && previous->brief.client_terminal &&
                               attempt_outcome(*previous) == model::kRunSucceeded &&
                               is_of_run(work.state, *work.job, *previous);
    return has_succeeded || (previous && rules_out_its_node(*previous));
}

// Returns true if a system job's allocation has failed by itself in the current version.
bool is_retried(const Work& work, const AllocPtr& previous) {
    return previous && work.job->type() == model::kJobTypeSystem && is_failed_replica(*previous) &&
           work.job->job_modify_index() <= previous->brief.create_index;
}

// Returns when the failed allocation is replaced, unless that is now. A command or a change of its own
// node ends the wait. Evaluations that a failure can cause must not, or a broken job would crash in a loop.
std::optional<int64_t> delayed_retry(const Work& work, const AllocPtr& previous) {
    const auto& trigger = work.eval.triggered_by();
    const bool follows_failure = trigger == model::kTriggerRetryFailedAlloc ||
                                 trigger == kTriggerRescheduleDelay ||
                                 trigger == model::kTriggerQueuedAllocs || trigger == model::kTriggerMaxPlans;
    if (!is_retried(work, previous) || previous->alloc->followup_eval_id() == work.eval.id())
        return std::nullopt;
    const bool is_for_other_node =
        !work.eval.node_id().empty() && work.eval.node_id() != previous->brief.node_id;
    if (!follows_failure && !is_for_other_node) return std::nullopt;
    const auto at = reschedule_time(*previous->alloc, retry_rules(), work.now);
    return at > work.now + kRescheduleWindow ? at : std::nullopt;
}

// Returns true if a user has asked an ended run to start on further nodes, and no other launch forbids that.
bool reopens_run(Work& work) {
    if (!is_evaluation_requested(work)) return false;
    const auto parent = work.state.job(work.job->namespace_(), work.job->parent_id());
    if (!parent || !parent->periodic().prohibit_overlap() || work.job->dispatched()) return true;
    for (const auto& other : work.state.job_children(parent->namespace_(), parent->id())) {
        if (other->id() == work.job->id() || has_ended(work.state, *other)) continue;
        work.notes.push_back(fmt::format(
            "The run starts on no further nodes while {:?} is active (prohibit_overlap).", other->id()));
        return false;
    }
    return true;
}

model::AllocationMetric obstacles_on_all_nodes(Work& work, const model::TaskGroup& group) {
    model::AllocationMetric metric;
    work.placer->select({&group, {}, "", ""}, metric);
    return metric;
}

// True when nothing is left to do for the group. Adds what is to be updated where it is.
bool do_group(Work& work, VersionPlacers& placers, Rollout& rollout, const Fallback& fallback,
              const model::TaskGroup& group, const AllocSet& allocs, std::vector<AllocPtr>& in_place) {
    auto& desired = work.desired[group.name()];
    const bool sysbatch = work.job->type() == model::kJobTypeSysBatch;
    std::map<std::string, AllocPtr> ended;  // per node, the newest terminal one
    std::set<std::string> served;
    Sorted sorted;
    sorted.matches_no_node = !sysbatch && !allocs.empty() && matches_no_node(work, group);
    for (const auto& [id, record] : allocs) {
        const auto& alloc = *record->alloc;
        if (!model::terminal(alloc)) {
            settle(work, fallback, group, record, sorted);
            if (!alloc.desired_transition().migrate()) {
                served.insert(alloc.node_id());
                continue;
            }
            // Stopped by hand: the node gets another. One that drains is not among those asked below.
        }
        auto& newest = ended[alloc.node_id()];
        if (!newest || newest->alloc->create_index() < alloc.create_index()) newest = record;
    }
    check_in_place(work, group, sorted);
    defer_ineligible(work, group, sorted);
    leave_unsuitable(work, rollout, group, sorted);
    if (rollout.failed() && fallback.applies(group))
        replace_rejected(work, placers, rollout, fallback, group, sorted);
    const int64_t canaries = replace_in_steps(work, placers, rollout, group, sorted);
    int64_t placed = 0;
    bool unfit = false;
    const RunResults results(work.state, *work.job, work.state.summaries.get(Jobs::key(*work.job)).get());
    const bool run_ended = has_outcome(work) && !reopens_run(work);
    for (const auto& node : target_nodes(work, placers, rollout, fallback, group)) {
        if (served.contains(node->id()) || rollout.awaits_turn()) continue;
        const auto previous = ended[node->id()];
        const auto retry_at = delayed_retry(work, previous);
        if (retry_at && lacks_follow_up(work.state, *previous->alloc, work.now))
            sorted.later.push_back({previous, *retry_at});
        if (retry_at ||
            (sysbatch && (run_ended || has_finished(work, results, group, node->id(), previous)))) {
            desired.set_ignore(desired.ignore() + 1);
            continue;
        }
        PlaceWish wish{fmt::format("{}.{}[0]", work.job->id(), group.name()), &group, previous, std::nullopt,
                       is_retried(work, previous)};
        const auto result = place_on(work, placers, fallback.resolve(std::move(wish)), node->id());
        placed += result == Placing::Done;
        if (result == Placing::Unfit)
            unfit = true;
        else
            desired.set_place(desired.place() + 1);
    }
    add_follow_ups(work, std::move(sorted.later));
    if (placed > 0 && has_outcome(work))
        work.notes.push_back(fmt::format(
            "The run had ended. Group {:?} starts on the nodes that have no result.", group.name()));
    // Nodes that never suit are no failure, as long as some node runs the group or has finished it.
    if (unfit && desired.place() == 0 && served.empty() && desired.ignore() == 0)
        add_failure(work, group.name(), obstacles_on_all_nodes(work, group));
    if (const auto failed = work.failed.find(group.name());
        sorted.matches_no_node && failed != work.failed.end()) {
        const auto further_failures = failed->second.coalesced_failures();
        failed->second = obstacles_on_all_nodes(work, group);  // a replacement looks only at its own node
        failed->second.set_coalesced_failures(further_failures);
    }

    const auto changed = placed + static_cast<int64_t>(sorted.in_place.size() + sorted.replace.size());
    rollout.want(group, changed, desired.destructive_update() + desired.in_place_update(), allocs, canaries);
    in_place.insert(in_place.end(), sorted.in_place.begin(), sorted.in_place.end());
    // Nodes without room hold nothing up, as long as there is one with room.
    const bool none_fits = (work.failed.contains(group.name()) || rollout.held()) && sorted.keep.empty();
    return changed == 0 && !none_fits && rollout.done(group, sorted.keep);
}

}  // namespace

void schedule_system(Work& work) {
    const auto& eval = work.eval;
    std::map<std::string, AllocSet> groups;
    for (const auto& record : work.state.job_allocs(eval.namespace_(), eval.job_id()))
        groups[record->alloc->task_group()].emplace(record->alloc->id(), record);
    const auto wanted = [&](const std::string& name) {
        const auto* group = work.job && !work.job->stop() ? model::find_group(*work.job, name) : nullptr;
        return group && (!group->has_count() || group->count() > 0);
    };
    for (const auto& [name, allocs] : groups) {
        if (wanted(name)) continue;
        for (const auto& [id, record] : allocs)
            if (!model::terminal(*record->alloc)) {
                add_stop(work, *record, model::STOP_NOT_NEEDED);
                work.desired[name].set_stop(work.desired[name].stop() + 1);
            }
    }
    Rollout rollout(work.state, eval, work.job,
                    work.state.latest_deployment(eval.namespace_(), eval.job_id()), work.seeded);
    const Fallback fallback(work.state, work.job);
    VersionPlacers placers(work);
    std::vector<AllocPtr> in_place;
    bool complete = true;
    if (work.job)
        for (const auto& group : work.job->task_groups())
            if (wanted(group.name()))
                complete &= do_group(work, placers, rollout, fallback, group, groups[group.name()], in_place);
    add_deployment(work, rollout.finish(complete));
    for (auto& placed : *work.out.plan.mutable_placements())
        if (!placers.runs_earlier_version(placed.id())) placed.set_deployment_id(work.deployment_id);
    for (const auto& record : in_place) add_in_place(work, *record);
}

}  // namespace drover::server::detail
