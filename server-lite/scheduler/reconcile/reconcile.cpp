// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/reconcile.h"

#include "model/endings.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/scheduler/reconcile/alloc_names.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/gang_end.h"
#include "server-lite/scheduler/reconcile/run_controls.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/surge.h"

namespace drover::server {
namespace {

class Reconciler {
 public:
    Reconciler(const ReconcileInput& in, Seeded& seeded)
        : in_(in), rollout_(in.state, in.eval, in.job, in.deployment, seeded) {}

    Reconciled run() {
        GroupAllocs groups;
        if (batch_ && !in_.job->stop())
            groups = set_aside_indexes(in_, finished_, out_);
        else
            for (const auto& record : in_.state.job_allocs(in_.eval.namespace_(), in_.eval.job_id()))
                groups[record->alloc->task_group()].emplace(record->alloc->id(), record);
        if (!in_.job || in_.job->stop()) {
            for (const auto& [name, allocs] : groups) stop_all(name, allocs);
            out_.deployment = rollout_.finish(false);
            return std::move(out_);
        }
        for (const auto& [name, allocs] : groups)
            if (!model::find_group(*in_.job, name)) stop_all(name, allocs);
        // Who leaves is known of all groups before anybody is asked whether there is a place to stay.
        std::vector<Group> all;
        for (const auto& group : in_.job->task_groups())
            all.push_back(begin_group(group, groups[group.name()]));
        bool complete = true;
        for (auto& group : all) complete &= do_group(group);
        out_.deployment = rollout_.finish(complete);
        return std::move(out_);
    }

 private:
    void stop(const AllocPtr& record, model::StopReason reason, bool lost = false) {
        in_.leaves(*record);
        out_.stop.push_back({record, reason, std::string(lost ? model::kAllocClientLost : "")});
        auto& desired = out_.desired[record->alloc->task_group()];
        if (reason != model::STOP_MIGRATING) desired.set_stop(desired.stop() + 1);
    }

    void stop_all(const std::string& name, const AllocSet& allocs) {
        out_.desired.try_emplace(name);
        for (const auto& [id, record] : allocs)
            if (!model::server_terminal(*record->alloc)) stop_unneeded(record);
    }

    void stop_unneeded(const AllocPtr& record) {
        const bool lost =
            !model::client_terminal(*record->alloc) && is_gone(in_.state, record->alloc->node_id());
        stop(record, lost ? model::STOP_NODE_LOST : model::STOP_NOT_NEEDED, lost);
    }

    struct Sorted {
        AllocSet keep, migrate, lost;
        AllocSet again;   // failed, to be replaced now
        AllocSet missed;  // stopped earlier, still to be replaced
        AllocSet away;    // on a disconnected node, and keeping their places
        AllocSet absent;  // on such a node, to be replaced now but not stopped
        std::vector<LaterWish> later;
    };

    struct Group {
        const model::TaskGroup& group;
        const AllocSet& allocs;
        int64_t count;  // without the finished indexes of a batch job
        AllocNames names;
        Sorted sorted = {};
        Sorted canaries = {};  // that nobody has promoted: they are there beside the count
    };

    // What each allocation of the group stands for, first match wins.
    void sort(Group& of) {
        const auto& group = of.group;
        const AllocSet outvoted = reconnect(of);
        for (const auto& [id, record] : of.allocs) {
            if (outvoted.contains(id)) continue;
            const auto& alloc = *record->alloc;
            if (has_surged(alloc)) {
                if (!serves_until_replaced(in_.state, record))
                    stop(record, model::STOP_MIGRATING, is_gone(in_.state, alloc.node_id()));
                continue;
            }
            const bool canary = alloc.deployment_status().canary();
            if (canary && !rollout_.tries(alloc)) {
                if (!model::server_terminal(alloc)) stop_unneeded(record);
                continue;
            }
            Sorted& s = canary ? of.canaries : of.sorted;
            if ((lacks_successor(alloc) || detail::is_former_gang_member(*in_.job, *record)) &&
                !is_leftover(*record, *in_.job)) {
                s.missed.emplace(id, record);
                continue;
            }
            if (model::server_terminal(alloc)) continue;
            if (model::client_terminal(alloc)) {
                sort_terminal(group, record, s);
            } else if (is_away(alloc) &&
                       !(alloc.desired_transition().migrate() && alloc.next_allocation().empty())) {
                sort_away(group, record, s);
            } else if (alloc.desired_transition().migrate() || (!canary && is_due_for_surge(group, alloc))) {
                s.migrate.emplace(id, record);
            } else {
                s.keep.emplace(id, record);
            }
        }
    }

    bool is_due_for_surge(const model::TaskGroup& group, const model::Allocation& alloc) const {
        return awaits_surge(alloc) && accepts_surge(group) &&
               in_.state.node(alloc.node_id())->has_drain_strategy();
    }

    bool is_away(const model::Allocation& alloc) const { return is_out_of_contact(in_.state, alloc); }

    void look_again(const AllocPtr& record, int64_t at, std::string_view trigger) {
        // A follow-up that is nearly due counts as none, so each evaluation would replace it and cause the
        // next.
        if (at > in_.now && at <= in_.now + kRescheduleWindow) at = in_.now + 2 * kRescheduleWindow;
        if (lacks_follow_up(in_.state, *record->alloc, in_.now)) out_.later.push_back({record, at, trigger});
    }

    // Its node is not heard of, or has not told of it since.
    void sort_away(const model::TaskGroup& group, const AllocPtr& record, Sorted& s) {
        const auto& alloc = *record->alloc;
        auto& desired = out_.desired[group.name()];
        const bool replaced = !alloc.next_allocation().empty();
        if (!survives_disconnect(*record, in_.state.node(alloc.node_id()).get(), in_.now)) {
            if (!replaced) return static_cast<void>(s.lost.emplace(alloc.id(), record));
            return stop(record, model::STOP_NODE_LOST, true);
        }
        if (!is_unknown(alloc)) {
            out_.disconnected.push_back(record);
            desired.set_disconnect(desired.disconnect() + 1);
        }
        const auto end = disconnect_deadline(*record, in_.now);
        std::optional<int64_t> at;
        if (end && !replaced && !group.disconnect().wait_until_lost())
            at = replace_time(alloc, group, disconnected_since(alloc, in_.now));
        const bool due = at && *at - in_.now <= kRescheduleWindow;
        // A node that has reconnected is about to report the allocation, which most likely still runs.
        const bool replace = due && is_cut_off(in_.state.node(alloc.node_id()).get());
        if (!replaced) (replace ? s.absent : s.away).emplace(alloc.id(), record);
        if (end)
            look_again(record, at && !due ? std::min(*at, *end) : *end, model::kTriggerMaxDisconnectTimeout);
    }

    // Where one that was disconnected is back and another has its name by now, one of the two stops. Answers
    // with those.
    AllocSet reconnect(const Group& of) {
        AllocSet losers;
        std::multimap<std::string_view, AllocPtr> named;
        const auto is_back = [&](const model::Allocation& alloc) {
            return (!alloc.alloc_states().empty() || !alloc.next_allocation().empty()) &&
                   !model::terminal(alloc) && !is_away(alloc) && !has_surged(alloc);
        };
        for (const auto& [id, record] : of.allocs) {
            if (!is_back(*record->alloc) && !has_failed_since_return(*record->alloc)) continue;
            if (named.empty())
                for (const auto& [other, each] : of.allocs) named.emplace(each->alloc->name(), each);
            const auto [first, last] = named.equal_range(record->alloc->name());
            for (auto at = first; at != last && !losers.contains(id); ++at) {
                const auto& rival = at->second;
                if (record->brief.client_terminal && supersedes(*rival->alloc, *record->alloc))
                    losers.emplace(id, record);
                if (record->brief.client_terminal || rival == record || losers.contains(rival->alloc->id()) ||
                    !competes(in_.state, *rival->alloc, *record->alloc))
                    continue;
                const bool older = record->alloc->create_index() < rival->alloc->create_index();
                const auto &original = older ? record : rival, &replacement = older ? rival : record;
                const auto& loser =
                    original_wins(*original, *replacement, fallback_) ? replacement : original;
                losers.emplace(loser->alloc->id(), loser);
            }
        }
        auto& desired = out_.desired[of.group.name()];
        for (const auto& [name, record] : named) {
            if (losers.contains(record->alloc->id())) {
                stop(record, model::STOP_DUPLICATE);
            } else if (is_back(*record->alloc) && !record->alloc->next_allocation().empty()) {
                out_.reconnected.push_back(record);
                desired.set_reconnect(desired.reconnect() + 1);
            }
        }
        return losers;
    }

    // Returns when the failed allocation is replaced, if ever. The time is exactly `now` if that is due.
    std::optional<int64_t> retry_time(const model::TaskGroup& group, const model::Allocation& alloc) const {
        if (alloc.desired_transition().force_reschedule() && (!batch_ || may_reschedule(group)))
            return in_.now;
        const auto at = rollout_.judges(alloc) ? std::nullopt : reschedule_time(alloc, group, in_.now);
        const bool due =
            at && (alloc.followup_eval_id() == in_.eval.id() || *at - in_.now <= kRescheduleWindow);
        return due ? in_.now : at;
    }

    void sort_terminal(const model::TaskGroup& group, const AllocPtr& record, Sorted& s) {
        const auto& alloc = *record->alloc;
        if (!alloc.next_allocation().empty() || alloc.client_status() != model::kAllocClientFailed) return;
        const auto at = retry_time(group, alloc);
        (at == in_.now ? s.again : s.keep).emplace(alloc.id(), record);
        if (at > in_.now && lacks_follow_up(in_.state, alloc, in_.now)) s.later.push_back({record, *at});
    }

    Group begin_group(const model::TaskGroup& group, const AllocSet& allocs) {
        const int64_t count = group.has_count() ? group.count() : 1;
        Group out{group, allocs, count, {in_.job->id(), group.name(), count}};
        if (count == 0) {
            stop_all(group.name(), allocs);
            return out;
        }
        sort(out);
        Sorted& s = out.sorted;
        out.count = count_until_promotion(out);
        out.names = {in_.job->id(), group.name(), out.count};
        stop_beyond_count(out);
        for (const auto* set : {&s.keep, &s.migrate, &s.again, &s.lost, &s.away, &s.absent})
            for (const auto& [id, record] : *set) out.names.take(record->alloc->name());
        auto& desired = out_.desired[group.name()];
        for (const int64_t index : finished_[group.name()])
            if (out.names.finish(index)) {
                --out.count;
                desired.set_ignore(desired.ignore() + 1);
            }
        if (rollout_.promoted(group.name())) stop_succeeded(s, out.names);
        stop_excess(out.count, s, out.names);
        for (const auto* migrating : {&s.migrate, &out.canaries.migrate})
            for (const auto& [id, record] : *migrating)
                if (record->alloc->desired_transition().migrate())  // otherwise its replacement starts first
                    stop(record, model::STOP_MIGRATING);            // also without room for the next one
        for (const auto& [id, record] : out.canaries.lost) stop(record, model::STOP_NODE_LOST, true);
        return out;
    }

    // A lower count takes effect only after the canaries of its version are promoted.
    int64_t count_until_promotion(const Group& of) const {
        if (rollout_.canaries(of.group, true) == 0) return of.count;
        const int64_t before = rollout_.previous_count(of.group, of.allocs);
        if (before <= of.count) return of.count;
        std::vector<AllocPtr> live;
        for (const auto& [id, record] : of.sorted.keep) {
            if (runs_this_version(*record)) continue;
            if (model::group_update(*record->job, *in_.job, of.group.name()) ==
                model::GroupUpdate::Destructive)
                return before;
            if (!record->brief.terminal()) live.push_back(record);
        }
        const bool replaces = in_.staying(of.group, live).size() < live.size();
        return rollout_.canaries(of.group, replaces) > 0 ? before : of.count;
    }

    // True when nothing is left to do for it.
    bool do_group(Group& of) {
        auto& [group, allocs, count, names, s, canaries] = of;
        if (count == 0) return true;
        auto& desired = out_.desired[group.name()];
        std::erase_if(s.later, [&](const auto& later) { return !s.keep.contains(later.alloc->alloc->id()); });
        for (const auto* waiting : {&s.later, &canaries.later})
            out_.later.insert(out_.later.end(), waiting->begin(), waiting->end());
        desired.set_reschedule_later(s.later.size() + canaries.later.size());

        std::vector<AllocPtr> destructive = compare_versions(group, s.keep, desired);
        sort_by_index(destructive);
        const int64_t tried = rollout_.canaries(group, !destructive.empty());
        if (tried > 0) place_canaries(of, tried, destructive, desired);

        const int64_t have = static_cast<int64_t>(s.keep.size() + s.migrate.size() + s.away.size());
        const int64_t replaced = place_replacements(of, have, tried > 0, desired);
        const int64_t missing = std::max<int64_t>(0, count - have - replaced);
        int64_t fresh = std::max<int64_t>(0, count_to_fill(of, tried > 0) - have - replaced);
        if (group.has_max_concurrent() && fresh > group.max_concurrent()) {
            out_.deferred[group.name()] = fresh - group.max_concurrent();
            fresh = group.max_concurrent();
        }
        for (int64_t i = 0; i < fresh; ++i)
            out_.place.push_back(following_failed_gang(
                addition({names.next(), &group, nullptr, std::nullopt, false}), allocs));
        desired.set_place(desired.place() + static_cast<uint64_t>(fresh));

        if (tried == 0 && !destructive.empty())
            plan_updates(in_, rollout_, group, destructive, fresh + replaced, out_);
        desired.set_ignore(desired.ignore() + destructive.size() - desired.destructive_update());
        for (const auto& [id, record] : s.migrate) {
            out_.place.push_back(successor(group, record, tried > 0));
            desired.set_migrate(desired.migrate() + 1);
        }

        const int64_t changed =
            missing + replaced + static_cast<int64_t>(destructive.size() + desired.in_place_update());
        rollout_.want(group, std::min(group.count(), changed),
                      desired.destructive_update() + desired.in_place_update() + desired.canary(), allocs,
                      tried);
        if (changed == 0) include_outdated(of);
        const bool settled = destructive.empty() && desired.in_place_update() == 0 && missing == 0 &&
                             replaced <= count_excused(s) && s.migrate.empty() && s.later.empty() &&
                             (s.away.empty() || !s.keep.empty());
        return settled && rollout_.done(group, s.keep) && rollout_.done(group, s.away);
    }

    // Allocations that are unreachable or migrating begin no deployment, but one cannot end without them.
    void include_outdated(const Group& of) {
        int64_t outdated = 0;
        bool replaces = false;
        for (const auto* set : {&of.sorted.away, &of.sorted.migrate})
            for (const auto& [id, record] : *set) {
                if (runs_this_version(*record)) continue;
                ++outdated;
                replaces |=
                    set == &of.sorted.away && model::group_update(*record->job, *in_.job, of.group.name()) ==
                                                  model::GroupUpdate::Destructive;
            }
        rollout_.include(of.group, std::min(of.group.count(), outdated),
                         rollout_.canaries(of.group, replaces));
    }

    // Returns how many missing replicas the deployment does not wait for: those that a drain has left without
    // a node, once another is healthy in the new version.
    int64_t count_excused(const Sorted& s) const {
        const auto is_proof = [&](const auto& one) {
            return runs_this_version(*one.second) && one.second->brief.healthy.value_or(false);
        };
        if (std::ranges::none_of(s.keep, is_proof)) return 0;
        return std::ranges::count_if(
            s.missed, [&](const auto& one) { return is_drained_without_room(in_.state, *one.second); });
    }

    // Scaling during an update adds replicas of the good version, until the new tasks have been healthy.
    PlaceWish addition(PlaceWish wish) const {
        const bool is_unproven = in_.eval.triggered_by() == model::kTriggerScaling && rolls(*wish.group) &&
                                 fallback_.is_unproven(wish.group->name());
        return is_unproven ? fallback_.downgrade(std::move(wish)) : fallback_.resolve(std::move(wish));
    }

    // A version without the gang takes over the disks of its members, if it replaces one that has failed.
    PlaceWish following_failed_gang(PlaceWish wish, const AllocSet& allocs) const {
        if (!wish.earlier) return wish;
        for (const auto& [id, record] : allocs)
            if (record->brief.name == wish.name && !is_leftover(*record, *in_.job) &&
                detail::is_former_gang_member(*wish.earlier, *record) &&
                (!wish.previous || wish.previous->brief.create_index < record->brief.create_index))
                wish.previous = record;
        return wish;
    }

    // Returns the count up to which allocations without a predecessor are placed now.
    int64_t count_to_fill(const Group& of, bool trial) const {
        const auto& name = of.group.name();
        if (!trial && !(rollout_.held() && rollout_.part_of(name))) return of.count;
        const auto good = fallback_.applies(of.group) ? fallback_.good_version(name) : nullptr;
        return good ? std::min(of.count, model::find_group(*good, name)->count()) : 0;
    }

    bool runs_this_version(const AllocRecord& record) const {
        return record.job->job_modify_index() == in_.job->job_modify_index() &&
               record.job->create_index() == in_.job->create_index();
    }

    // Returns the allocation's replacement. `trial`: the new version's canaries have not been promoted.
    PlaceWish successor(const model::TaskGroup& group, const AllocPtr& record, bool trial) const {
        PlaceWish wish{record->alloc->name(), &group, record, std::nullopt};
        const bool unproven =
            trial || (rollout_.all_allocs_unhealthy(group) && fallback_.good_version(group.name()));
        return unproven && !runs_this_version(*record) ? fallback_.downgrade(wish) : fallback_.resolve(wish);
    }

    // Beside those that are to be replaced, `old` and what goes on elsewhere. None of them stops for a
    // canary.
    void place_canaries(const Group& of, int64_t wanted, std::vector<AllocPtr> old,
                        model::DesiredUpdates& desired) {
        desired.set_ignore(desired.ignore() + of.canaries.keep.size());
        if (rollout_.held()) return;
        AllocSet there = of.canaries.keep;
        there.insert(of.canaries.away.begin(), of.canaries.away.end());
        for (const auto& [id, record] : of.canaries.again) {
            there.emplace(id, record);
            PlaceWish wish{record->alloc->name(), &of.group, record,
                           StopWish{record, model::STOP_RESCHEDULED, ""}, true};
            wish.canary = true;
            out_.place.push_back(std::move(wish));
            desired.set_reschedule_now(desired.reschedule_now() + 1);
            desired.set_place(desired.place() + 1);
        }
        const int64_t missing = wanted - static_cast<int64_t>(there.size());
        if (missing <= 0) return;
        for (const auto* set : {&of.sorted.again, &of.sorted.lost, &of.sorted.migrate})
            for (const auto& [id, record] : *set)
                if (!runs_this_version(*record)) old.push_back(record);
        std::vector<AllocPtr> unreachable;
        for (const auto* set : {&of.sorted.absent, &of.sorted.away})
            for (const auto& [id, record] : *set)
                if (!runs_this_version(*record)) unreachable.push_back(record);
        for (auto& name :
             of.names.for_canaries(static_cast<size_t>(missing), there, old, unreachable, of.group.count())) {
            PlaceWish wish{std::move(name), &of.group, nullptr, std::nullopt};
            wish.canary = true;
            out_.place.push_back(std::move(wish));
        }
        desired.set_canary(static_cast<uint64_t>(missing));
    }

    // Each promoted canary takes the place of the old allocation that has its name, even if either has
    // failed.
    void stop_succeeded(Sorted& s, AllocNames& names) {
        std::set<std::string> taken;
        const auto sets = {&s.keep, &s.migrate, &s.again, &s.lost};
        for (const auto* set : sets)
            for (const auto& [id, record] : *set)
                if (runs_this_version(*record)) taken.insert(record->alloc->name());
        for (auto* set : sets)
            std::erase_if(*set, [&](const auto& entry) {
                const auto& record = entry.second;
                if (runs_this_version(*record) || !taken.contains(record->alloc->name())) return false;
                names.free(record->alloc->name());
                stop_unneeded(record);
                return true;
            });
    }

    // Stops the indexes that a lower count removes. After a failed update, stop_excess() chooses instead, so
    // that working allocations stay. A service's allocation that already had too high an index fills in for a
    // free one, unless it is a surplus canary.
    void stop_beyond_count(Group& of) {
        Sorted& s = of.sorted;
        if (fallback_.applies(of.group)) return;
        const auto sets = {&s.keep, &s.migrate, &s.again, &s.lost, &s.away, &s.absent};
        const auto may_stay = [&](const AllocRecord& record, int64_t index) {
            return index < of.count ||
                   (!batch_ && index >= model::find_group(*record.job, of.group.name())->count() &&
                    !rollout_.placed_as_canary(record));
        };
        std::set<int64_t> staying;
        for (const auto* set : sets)
            for (const auto& [id, record] : *set)
                if (const int64_t index = model::alloc_index(record->brief.name); may_stay(*record, index))
                    staying.insert(index);
        while (std::ssize(staying) > of.count && *staying.rbegin() >= of.count)
            staying.erase(*staying.rbegin());
        for (auto* set : sets)
            std::erase_if(*set, [&](const auto& entry) {
                const auto& record = entry.second;
                const int64_t index = model::alloc_index(record->brief.name);
                if (may_stay(*record, index) && staying.contains(index)) return false;
                stop(record, model::STOP_NOT_NEEDED, set == &s.lost);
                return true;
            });
    }

    // Stops what still exceeds the count: migrating allocations first, then in the order of
    // sort_for_stopping().
    void stop_excess(int64_t count, Sorted& s, AllocNames& names) {
        int64_t excess = static_cast<int64_t>(s.keep.size() + s.migrate.size()) - count;
        if (excess <= 0) return;
        auto shrink = [&](AllocSet& set) {
            std::vector<AllocPtr> live;
            for (const auto& [id, record] : set)
                if (!model::terminal(*record->alloc) || record->alloc->client_status() == model::kAllocClientFailed)
                    live.push_back(record);
            sort_for_stopping(live, fallback_);
            for (const auto& record : live) {
                if (excess <= 0) return;
                --excess;
                stop(record, model::STOP_NOT_NEEDED);
                names.free(record->alloc->name());
                set.erase(record->alloc->id());
            }
        };
        shrink(s.migrate);
        shrink(s.keep);
    }

    // Notes what is updated where it is; answers with what is to be replaced.
    std::vector<AllocPtr> compare_versions(const model::TaskGroup& group, const AllocSet& kept,
                                           model::DesiredUpdates& desired) {
        std::vector<AllocPtr> destructive, in_place;
        for (const auto& [id, record] : kept) {
            const bool same = runs_this_version(*record);
            if (!same &&
                model::group_update(*record->job, *in_.job, group.name()) == model::GroupUpdate::Destructive)
                destructive.push_back(record);
            else if (same || model::terminal(*record->alloc))
                desired.set_ignore(desired.ignore() + 1);
            else  // a withheld version has no room for destructive updates, so they wait
                (fallback_.applies(group) ? destructive : in_place).push_back(record);
        }
        if (in_place.empty()) return destructive;
        sort_by_index(in_place);  // where not all may stay, the first do
        const AllocSet staying = in_.staying(group, in_place);
        for (const auto& record : in_place)
            (staying.contains(record->alloc->id()) ? out_.in_place : destructive).push_back(record);
        desired.set_in_place_update(desired.in_place_update() + staying.size());
        return destructive;
    }

    // Of failed, lost and missed ones, as many as the count allows. Answers how many are placed, or will be
    // when their clients have stopped them.
    int64_t place_replacements(Group& of, int64_t have, bool trial, model::DesiredUpdates& desired) {
        const Sorted& s = of.sorted;
        int64_t placed = 0;
        const auto place = [&](const AllocPtr& record, std::optional<StopWish> stops, bool reschedule) {
            auto wish = successor(of.group, record, trial);
            wish.stop = std::move(stops);
            wish.reschedule = reschedule;
            out_.place.push_back(std::move(wish));
            desired.set_place(desired.place() + 1);
            ++placed;
        };
        const auto may_still_run = [&](const AllocPtr& record) {
            const int64_t until = stopped_by_client_at(*record, in_.now);
            // Once the node is back, waiting would leave its capacity to lower priorities. The handover
            // prevents an overlap.
            if (until <= in_.now || (!batch_ && !is_away(*record->alloc))) return false;
            look_again(record, until, model::kTriggerRetryFailedAlloc);
            ++placed;
            return true;
        };
        for (const auto& [id, record] : s.absent)
            if (have + placed < of.count) place(record, std::nullopt, true);
        for (const auto& [id, record] : s.again) {
            if (have + placed >= of.count) break;
            place(record, StopWish{record, model::STOP_RESCHEDULED, ""}, true);
            desired.set_reschedule_now(desired.reschedule_now() + 1);
        }
        for (const auto& [id, record] : s.lost) {
            const bool again = have + placed < of.count;
            stop(record, again ? model::STOP_NODE_LOST : model::STOP_NOT_NEEDED, true);
            if (again && !may_still_run(record)) place(record, std::nullopt, false);
        }
        for (const auto& [id, record] : s.missed) {
            if (have + placed >= of.count) break;
            if (!of.names.take_if_free(record->alloc->name())) continue;  // another has its place by now
            if (record->brief.stop_reason == model::STOP_NODE_LOST && may_still_run(record)) continue;
            // Only an update skips the reschedule delay.
            const bool retry = record->brief.client_status == model::kAllocClientFailed &&
                               detail::is_former_gang_member(*in_.job, *record) &&
                               successor(of.group, record, trial).earlier;
            if (const auto at = retry ? retry_time(of.group, *record->alloc) : in_.now; at != in_.now) {
                if (at && lacks_follow_up(in_.state, *record->alloc, in_.now))
                    out_.later.push_back({record, *at});
                ++placed;
                continue;
            }
            place(record, std::nullopt, retry || record->brief.stop_reason == model::STOP_RESCHEDULED);
        }
        return placed;
    }

    const ReconcileInput& in_;
    Rollout rollout_;
    const Fallback fallback_{in_.state, in_.job};
    const bool batch_ = in_.job && in_.job->type() == model::kJobTypeBatch;
    GroupIndexes finished_;  // indexes that need no allocation
    Reconciled out_;
};

}  // namespace

Reconciled reconcile(const ReconcileInput& input, Seeded& seeded) {
    return Reconciler(input, seeded).run();
}

}  // namespace drover::server
