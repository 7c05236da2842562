// SPDX-License-Identifier: Apache-2.0
// Service and batch jobs: reconcile, then place what is wanted.
#include "model/endings.h"
#include "model/gangs.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/scheduler/gang_preferences.h"
#include "server-lite/scheduler/gang_topology.h"
#include "server-lite/scheduler/reconcile/array.h"
#include "server-lite/scheduler/reconcile/gang_end.h"
#include "server-lite/scheduler/reconcile/gang_incident.h"
#include "server-lite/scheduler/reconcile/gang_ranks.h"
#include "server-lite/scheduler/reconcile/gang_recovery.h"
#include "server-lite/scheduler/reconcile/node_avoidance.h"
#include "server-lite/scheduler/reconcile/prefetch.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/restore_wait.h"
#include "server-lite/scheduler/reconcile/run_controls.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/scheduler/version_placers.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/service_replicas.h"
#include "server-lite/serving/surge.h"

namespace drover::server::detail {
namespace {

// The most trial placements that a gang's default preferences may cost. The first one usually succeeds.
constexpr size_t kPreferenceTrialsMax = 4;
constexpr size_t kPeerDomainsMax = 4;

// Nodes on which a replacement had better not run again.
std::set<std::string> penalty_nodes(const PlaceWish& wish) {
    std::set<std::string> out;
    if (!wish.previous || !wish.reschedule) return out;
    const auto& previous = *wish.previous->alloc;
    if (previous.client_status() == model::kAllocClientFailed) out.insert(previous.node_id());
    for (const auto& event : previous.reschedule_tracker().events()) out.insert(event.prev_node_id());
    return out;
}

bool makes_room(const PlaceWish& wish) {
    return wish.stop && holds_resources(*wish.stop->alloc);
}

// Whether the wish replaces a running or shut-down allocation that has no reason to leave its node.
bool restarts_in_place(const PlaceWish& wish) {
    return wish.previous && (wish.resumes || !wish.previous->brief.terminal()) &&
           !wish.previous->alloc->desired_transition().migrate();
}

class Placements {
 public:
    Placements(Work& work, const Steer& steer, NodeAvoidance& avoidance)
        : work_(work), plan_(work.out.plan), steer_(steer), avoidance_(avoidance) {}

    void run(std::vector<PlaceWish> wishes) {
        // A replica that a drain has left without a node must not take that of one which is being replaced.
        std::ranges::stable_partition(wishes, [this](const PlaceWish& wish) {
            return !wish.previous || !is_drained_without_room(work_.state, *wish.previous);
        });
        // What keeps the job as it is goes first, then what makes room for itself, before others take the
        // room.
        const auto newest = std::stable_partition(
            wishes.begin(), wishes.end(), [](const PlaceWish& wish) { return wish.earlier != nullptr; });
        std::stable_partition(newest, wishes.end(), makes_room);
        std::map<std::string, std::vector<const PlaceWish*>> gangs;
        for (const auto& wish : wishes)
            if (!wish.in_stead && !wish.group->gang().empty()) gangs[wish.group->gang()].push_back(&wish);
        std::map<std::string, int64_t> unplaced;  // of those that are neither moved nor updated
        for (const auto& wish : wishes) {
            if (wish.in_stead) continue;
            if (is_beyond_limit(wish)) {
                auto& desired = work_.desired[wish.group->name()];
                desired.set_destructive_update(desired.destructive_update() - 1);
                desired.set_ignore(desired.ignore() + 1);
                continue;
            }
            if (plan_.placements_size() >= work_.placements_max) {
                work_.out.more = true;
                return;
            }
            if (!wish.group->gang().empty()) {
                if (const auto gang = gangs.extract(wish.group->gang()))
                    place_gang(gang.key(), gang.mapped());
                continue;
            }
            const bool moved =
                wish.previous && !is_drained_without_room(work_.state, *wish.previous) &&
                (wish.previous->alloc->desired_transition().migrate() || awaits_surge(*wish.previous->alloc));
            const bool updated = makes_room(wish) && !wish.reschedule;
            if (place(wish))
                count_update(wish);
            else if (!moved && !updated)
                ++unplaced[wish.group->name()];
        }
        for (const auto& wish : wishes) {
            if (!wish.in_stead || is_beyond_limit(wish) || unplaced[wish.group->name()]-- <= 0) continue;
            if (place(wish)) count_update(wish);
            auto& desired = work_.desired[wish.group->name()];
            desired.set_ignore(desired.ignore() - 1);
            desired.set_destructive_update(desired.destructive_update() + 1);
        }
        for (const auto& group : postponed_)
            if (const auto failure = work_.failed.find(group); failure != work_.failed.end())
                *failure->second.add_shortages() = model::queue_turn_shortage();
    }

 private:
    struct PlanMark {
        int placements, stops;
    };
    PlanMark mark_plan() const { return {plan_.placements_size(), plan_.stops_size()}; }

    void roll_back(const PlanMark& mark) {
        for (; plan_.placements_size() > mark.placements; plan_.mutable_placements()->RemoveLast()) {
            work_.placer->withdrawn(*plan_.placements().rbegin());
            placers_.withdraw(plan_.placements().rbegin()->id());
        }
        for (; plan_.stops_size() > mark.stops; plan_.mutable_stops()->RemoveLast())
            work_.placer->restored(*work_.state.alloc(plan_.stops().rbegin()->alloc_id()));
    }

    bool is_beyond_limit(const PlaceWish& wish) { return updates_[wish.group] >= wish.updates_max; }
    void count_update(const PlaceWish& wish) {
        if (wish.stop && wish.stop->reason == model::STOP_UPDATING) ++updates_[wish.group];
    }

    // Returns true if other waiting jobs must be offered the capacity first. The queue then gives the job
    // another turn.
    bool exceeds_turn(const PlaceWish& wish, const GroupCounts& rest_of_gang,
                      const PlaceOption& option) const {
        if (makes_room(wish) || wish.earlier) return false;  // it only keeps the job as it is
        const auto& queue = *work_.queue;
        const bool has_had_its_share = queue.allocations_max() > 0 && wish.group->gang().empty() &&
                                       plan_.placements_size() >= queue.allocations_max();
        if (has_had_its_share || !queue.only_covered()) return has_had_its_share;
        return !work_.placer->is_covered({.group = wish.group, .rest_of_gang = rest_of_gang}, option);
    }

    // After a cancelled drain, a later replacement can return to the node of the allocation that serves for
    // it. A client starts it only once that has stopped.
    void end_surge_on(std::string_view node_id, const AllocRecord& previous) {
        const auto old = surged_predecessor(work_.state, previous);
        if (old && old->brief.node_id == node_id &&
            !std::ranges::contains(plan_.stops(), old->brief.id, &cmd::AllocStop::alloc_id))
            plan_stop(work_, *old, model::STOP_MIGRATING);
    }

    // Returns the nodes that a drained replica without a node leaves to the failed replicas there. Otherwise
    // one of those would be missing instead, and deployments would wait for it.
    std::set<std::string> kept_for_failed_replicas(const PlaceWish& wish) const {
        std::set<std::string> nodes;
        if (work_.job->type() != model::kJobTypeService || !wish.previous || !wish.group->gang().empty() ||
            !is_drained_without_room(work_.state, *wish.previous))
            return nodes;
        for (const auto& record : replicas_at_risk(work_.state, Jobs::key(*work_.job)))
            if (is_failed_replica(*record) && record->alloc.task_group() == wish.group->name() &&
                reschedule_time(*record->alloc, *wish.group, work_.now) &&
                !std::ranges::contains(plan_.stops(), record->brief.id, &cmd::AllocStop::alloc_id))
                nodes.emplace(record->brief.node_id);
        return nodes;
    }

    // False: there was no room.
    bool place(const PlaceWish& wish, const GroupCounts& rest_of_gang = {}) {
        if (work_.prefetch->holds(wish)) return true;
        const auto& group = *wish.group;
        // The first failure speaks for the rest of the group, except for those that make room themselves.
        if (work_.failed.contains(group.name()) && !makes_room(wish) && !avoidance_.has_untried_node(wish)) {
            add_failure(work_, group.name(), {});
            return false;
        }
        Placer& placer = *work_.placer;
        avoidance_.apply(wish);
        if (wish.stop) placer.stopped(*wish.stop->alloc);
        PlaceRequest request{&group, penalty_nodes(wish), "", "", wish.name};
        request.penalty_nodes.insert(work_.silent_nodes.begin(), work_.silent_nodes.end());
        if (group.ephemeral_disk().sticky() || group.ephemeral_disk().migrate())
            request.preferred_node = node_with_disk(work_, wish);
        const bool recovers = wish.previous && model::recovers_together(*work_.job, group.name());
        if (recovers && restarts_in_place(wish)) request.preferred_node = wish.previous->alloc->node_id();
        if (auto node = work_.prefetch->preferred_node(wish); !node.empty())
            request.preferred_node = std::move(node);
        request.rest_of_gang = rest_of_gang;
        model::AllocationMetric metric;
        auto option =
            placers_.select(wish, std::move(request), metric, steer_, kept_for_failed_replicas(wish));
        if (work_.prefetch->displaces(wish, option ? &*option : nullptr)) return true;
        if (option && exceeds_turn(wish, rest_of_gang, *option)) {
            postponed_.insert(group.name());
            option.reset();
            metric.Clear();
        }
        if (!option) {
            if (wish.stop) placer.restored(*wish.stop->alloc);
            add_failure(work_, group.name(), std::move(metric));
            avoidance_.failed(wish);
            return false;
        }
        auto alloc = new_alloc(work_, group, wish.name, std::move(*option), std::move(metric));
        placers_.record(wish, alloc.id());
        if (!wish.earlier) alloc.set_deployment_id(work_.deployment_id);
        if (wish.canary) alloc.mutable_deployment_status()->set_canary(true);
        if (wish.previous) {
            alloc.set_previous_allocation(wish.previous->alloc->id());
            // What moved, was lost or updated did not fail: its successor has all attempts again.
            if (wish.reschedule)
                *alloc.mutable_reschedule_tracker() = next_tracker(*wish.previous->alloc, group, work_.now);
            // Except in a gang, whose members could otherwise renew each other's attempts for ever.
            else if (recovers &&
                     wish.previous->job->version() == (wish.earlier ? wish.earlier : work_.job)->version() &&
                     wish.previous->alloc->has_reschedule_tracker())
                *alloc.mutable_reschedule_tracker() = wish.previous->alloc->reschedule_tracker();
            if (alloc.has_reschedule_tracker())
                remove_reschedules(*alloc.mutable_reschedule_tracker(), wish.excused_reschedules);
        }
        if (wish.stop) plan_stop(work_, *wish.stop->alloc, wish.stop->reason, wish.stop->client_status);
        if (wish.previous && work_.job->type() == model::kJobTypeService)
            end_surge_on(alloc.node_id(), *wish.previous);
        // The leader accepts plans node by node, which could stop a replica and refuse its replacement.
        if (makes_room(wish) && rolls(group) && alloc.node_id() != wish.stop->alloc->brief.node_id)
            plan_.set_all_at_once(true);
        placer.placed(alloc);
        avoidance_.placed(wish, alloc.node_id());
        *plan_.add_placements() = std::move(alloc);
        return true;
    }

    void place_gang(const std::string& gang, std::vector<const PlaceWish*> wishes) {
        if (std::ranges::any_of(wishes, [&](const PlaceWish* wish) { return work_.prefetch->holds(*wish); }))
            return;
        avoidance_.apply(*wishes.front());
        const auto& policy = model::gang_policy(*work_.job, gang);
        // Members that stay on their nodes go first, so that no other member takes their capacity.
        if (policy.recovery() == model::kRecoveryTogether)
            std::ranges::stable_partition(wishes, [&](const PlaceWish* wish) {
                return restarts_in_place(*wish) &&
                       !is_cut_off(work_.state.node(wish->previous->brief.node_id).get());
            });
        size_t placed = 0;
        std::string within;
        const GangPreferences preferences(work_, gang);
        const auto start = mark_plan();
        const auto domains = gang_domains(work_, policy, wishes);
        for (size_t at = 0; at < domains.size(); ++at) {
            const auto& domain = domains[at];
            within = domain.attribute.empty() ? "" : " within one " + domain.attribute;
            placers_.confine(domain.nodes, within.empty() ? "" : "gang " + gang + within);
            placed = try_gang(wishes, domain.may_preempt);
            if (placed < wishes.size()) continue;
            // Other domains of the same level satisfy the gang's topology just as well.
            for (const auto& peer :
                 std::span(domains).subspan(at, std::min(domains.size() - at, kPeerDomainsMax)))
                if (peer.attribute == domain.attribute && preferences.unmet() != 0 &&
                    may_place_anew(wishes, start))
                    improve_gang(gang, preferences, wishes, peer, start);
            break;
        }
        placers_.confine({}, "");
        if (placed < wishes.size()) return explain_gang(gang, wishes, placed, within);
        plan_.set_all_at_once(true);  // nor may the applier take a part
        const auto warnings = preferences.warnings();
        assign_gang_ranks(work_, gang, warnings);
        if (const auto& preferred = policy.preferred_topology();
            !preferred.empty() && !within.ends_with(preferred[0]))
            within += fmt::format("; no single {} had enough capacity", preferred[0]);
        if (!policy.name().empty())
            work_.notes.push_back(fmt::format("Gang {:?}: {} {} placed{}.", gang, placed,
                                              placed == 1 ? "member" : "members", within));
        work_.notes.insert(work_.notes.end(), warnings.begin(), warnings.end());
    }

    // Returns false if the placements since `start` preempt, wait for their images or run an earlier version.
    bool may_place_anew(const std::vector<const PlaceWish*>& wishes, const PlanMark& start) const {
        const auto preempts = [](const auto& alloc) { return !alloc.preempted_allocations().empty(); };
        return plan_.placements_size() - start.placements == std::ssize(wishes) &&
               std::none_of(plan_.placements().begin() + start.placements, plan_.placements().end(),
                            preempts) &&
               std::ranges::none_of(wishes, [](const PlaceWish* wish) { return wish->earlier != nullptr; });
    }

    // Returns the nodes that the members must keep, because their files or images are there.
    std::set<std::string> fixed_nodes(const std::vector<const PlaceWish*>& wishes) const {
        std::set<std::string> nodes;
        for (const auto* wish : wishes) {
            const auto& disk = wish->group->ephemeral_disk();
            if (disk.sticky() || disk.migrate()) nodes.insert(node_with_disk(work_, *wish));
            if (wish->resumes && wish->previous) nodes.emplace(wish->previous->brief.node_id);
            nodes.insert(work_.prefetch->preferred_node(*wish));
        }
        return nodes;
    }

    // Replaces the placements since `start` by ones that meet more of the default preferences, if such fit
    // into the free capacity of `outer`. Otherwise the plan stays as it is.
    void improve_gang(const std::string& gang, const GangPreferences& preferences,
                      const std::vector<const PlaceWish*>& wishes, const GangDomain& outer,
                      const PlanMark& start) {
        const std::vector placements(plan_.placements().begin() + start.placements, plan_.placements().end());
        const std::vector stops(plan_.stops().begin() + start.stops, plan_.stops().end());
        std::vector<const PlaceWish*> covered;
        std::set<std::string> avoided(work_.silent_nodes.begin(), work_.silent_nodes.end());
        for (const auto* wish : wishes) {
            if (preferences.covers(*wish->group)) covered.push_back(wish);
            avoided.merge(penalty_nodes(*wish));
        }
        const auto wanted = fixed_nodes(covered);
        std::set<std::string> fixed;
        for (const auto& alloc : placements) {
            avoided.erase(alloc.node_id());
            if (wanted.contains(alloc.node_id())) fixed.insert(alloc.node_id());
        }
        const unsigned unmet = preferences.unmet();
        const auto levels = preferences.better_levels(fixed, avoided);
        if (levels.empty()) return;

        roll_back(start);
        const auto& policy = model::gang_policy(*work_.job, gang);
        const std::string reason = fmt::format("gang {} on matching nodes", gang);
        for (const auto& inner :
             gang_subdomains(work_, policy, covered, outer, levels, kPreferenceTrialsMax)) {
            const GangDomain* current = nullptr;
            const auto confine = [&](const PlaceWish& wish) {
                const auto* domain = preferences.covers(*wish.group) ? &inner : &outer;
                if (std::exchange(current, domain) != domain)
                    placers_.confine(domain->nodes, domain->nodes.empty() ? "" : reason);
            };
            if (try_gang(wishes, false, confine) == wishes.size() && preferences.unmet() < unmet) return;
            roll_back(start);
        }
        forget_failures(wishes);
        for (const auto& stop : stops) work_.placer->stopped(*work_.state.alloc(stop.alloc_id()));
        for (const auto& alloc : placements) work_.placer->placed(alloc);
        plan_.mutable_stops()->Add(stops.begin(), stops.end());
        plan_.mutable_placements()->Add(placements.begin(), placements.end());
    }

    void forget_failures(const std::vector<const PlaceWish*>& wishes) {
        for (const auto* wish : wishes) {
            work_.failed.erase(wish->group->name());
            work_.queued.erase(wish->group->name());
        }
    }

    // Places all members or none: then nothing is stopped or preempted for them either. Returns how many fit.
    size_t try_gang(const std::vector<const PlaceWish*>& wishes, bool may_preempt,
                    const std::function<void(const PlaceWish&)>& before_each = nullptr) {
        forget_failures(wishes);  // in the previous domain
        const auto start = mark_plan();
        GroupCounts rest;  // members that replace an allocation inherit its quota
        for (const auto* wish : wishes) rest[wish->group] += !makes_room(*wish);
        const auto place_member = [&](const PlaceWish& wish) {
            rest[wish.group] -= !makes_room(wish);
            if (before_each) before_each(wish);
            return place(wish, rest);
        };
        size_t placed = 0;
        while (placed < wishes.size() && place_member(*wishes[placed]) &&
               (may_preempt || plan_.placements().rbegin()->preempted_allocations().empty()))
            ++placed;
        if (placed < wishes.size()) roll_back(start);
        return placed;
    }

    void explain_gang(const std::string& gang, const std::vector<const PlaceWish*>& wishes, size_t placed,
                      std::string_view within) {
        const auto& lacking = wishes[placed]->group->name();
        for (const auto* wish : wishes)
            if (wish != wishes[placed]) add_failure(work_, wish->group->name(), {});
        std::set<std::string> told;
        for (const auto* wish : wishes) {
            if (!told.insert(wish->group->name()).second) continue;
            auto& metric = work_.failed.at(wish->group->name());
            if (wish->group->name() != lacking)
                *metric.mutable_quota_exhausted() = work_.failed.at(lacking).quota_exhausted();
            if (!metric.quota_exhausted().empty()) continue;  // that message covers the whole gang
            auto& shortage = *metric.add_shortages();
            shortage.set_what(model::gang_shortage(gang));
            shortage.add_found(fmt::format("room for {} of its {} allocations{}, then none for group {}",
                                           placed, wishes.size(), within, lacking));
        }
    }

    Work& work_;
    cmd::Plan& plan_;
    const Steer& steer_;
    NodeAvoidance& avoidance_;
    VersionPlacers placers_{work_};
    std::set<std::string> postponed_;  // groups; see exceeds_turn()
    GroupCounts updates_;              // placed, or waiting for their images
};

}  // namespace

void schedule_generic(Work& work, const Steer& steer) {
    const auto& eval = work.eval;
    ReconcileInput input{work.state,
                         eval,
                         work.job,
                         work.state.latest_deployment(eval.namespace_(), eval.job_id()),
                         work.now,
                         [&](const AllocRecord& record) {
                             if (work.placer) work.placer->stopped(record);
                         },
                         [&](const model::TaskGroup& group, const std::vector<AllocPtr>& records) {
                             return work.placer->staying(group, records);
                         }};
    auto wanted = reconcile(input, work.seeded);
    const auto restore_wait = hold_for_missing_nodes(work, wanted);
    if (restore_wait.whole_job) return report_restore_wait(work, restore_wait);
    std::vector<IncompleteGang> incomplete;
    if (work.placer) {
        incomplete = recover_gangs(work, wanted);
        if (close_ended_run(work, wanted)) incomplete.clear();
        drop_requeues(work, wanted);
        hold_placements(work, wanted);
        limit_arrays(work, wanted);
    }
    work.desired = std::move(wanted.desired);
    add_deployment(work, std::move(wanted.deployment));
    for (const auto& stop : wanted.stop) plan_stop(work, *stop.alloc, stop.reason, stop.client_status);
    for (const auto& record : wanted.in_place) add_in_place(work, *record);
    for (const auto& record : wanted.disconnected) work.out.plan.add_disconnected(record->alloc->id());
    for (const auto& record : wanted.reconnected) work.out.plan.add_reconnected(record->alloc->id());
    add_follow_ups(work, std::move(wanted.later));
    NodeAvoidance avoidance(work, wanted.place);
    Placements(work, steer, avoidance).run(std::move(wanted.place));
    avoidance.follow_up();
    if (work.placer) set_gang_deadlines(work);
    if (work.placer) count_earlier_attempts(work);
    report_restore_wait(work, restore_wait);
    for (const auto& gang : incomplete) follow_up_gang(work, gang);
}

}  // namespace drover::server::detail
