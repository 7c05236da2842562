// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/gang_recovery.h"

#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/gang_end.h"
#include "server-lite/scheduler/reconcile/gang_incident.h"
#include "server-lite/scheduler/reconcile/handover.h"
#include "server-lite/scheduler/reconcile/run_controls.h"

namespace drover::server::detail {
namespace {

constexpr int64_t kGangRecoveryTimeout = kMinute;

struct GangMember {
    enum Phase {
        Unplaced,
        Running,  // or pending
        Complete,
        Failed,     // the reschedule policy decides about its replacement
        Displaced,  // lost, drained, preempted or requeued: replaced without using an attempt
        Abandoned,  // stopped because the gang failed
    };
    const model::TaskGroup* group;
    std::string name;
    AllocPtr record = nullptr;           // the newest allocation with that name
    std::optional<PlaceWish> wish = {};  // from the reconciler
    Phase phase = Unplaced;
    bool excused = false;  // it failed or was stopped as a result of an interruption, and so is displaced

    bool missing() const { return phase == Failed || phase == Displaced || phase == Abandoned; }
};

// The allocations that the plan stops whether or not their replacements fit.
class PlannedStops {
 public:
    PlannedStops(Work& work, Reconciled& wanted) : work_(work), wanted_(wanted) {
        for (const auto& stop : wanted.stop) stops_.insert(stop.alloc);
    }
    bool contains(const AllocPtr& record) const { return stops_.contains(record); }
    bool stopped(const AllocPtr& record) const { return record->brief.server_terminal || contains(record); }

    // Also replaces the reason of a stop that is planned already.
    void insist(StopWish stop) {
        if (!contains(stop.alloc)) return add(std::move(stop));
        std::ranges::find(wanted_.stop, stop.alloc, &StopWish::alloc)->reason = stop.reason;
    }

    // Changes the reason of a stop that an earlier plan has made.
    void revise(const AllocPtr& record, model::StopReason reason) {
        if (stops_.insert(record).second) wanted_.stop.push_back({record, reason, ""});
    }

    void add(StopWish stop) {
        if (stopped(stop.alloc)) return;
        stops_.insert(stop.alloc);
        work_.placer->stopped(*stop.alloc);
        auto& desired = wanted_.desired[stop.alloc->alloc->task_group()];
        desired.set_stop(desired.stop() + 1);
        wanted_.stop.push_back(std::move(stop));
    }

 private:
    Work& work_;
    Reconciled& wanted_;
    std::set<AllocPtr> stops_;
};

class GangRecovery {
 public:
    GangRecovery(Work& work, Reconciled& wanted, PlannedStops& stops, const model::GangPolicy& policy)
        : work_(work), wanted_(wanted), stops_(stops), policy_(policy) {}

    // `allocs`: the gang's allocations that have no replacement.
    std::optional<IncompleteGang> run(const std::vector<AllocPtr>& allocs) {
        const auto end = gang_end(work_, wanted_, policy_, allocs);
        if (end == GangEnd::None && policy_.recovery() != model::kRecoveryTogether) return std::nullopt;
        find_members(allocs);
        if (members_.empty()) return std::nullopt;
        for (auto& member : members_) member.phase = phase_of(member);
        excuse_failures();
        std::optional<IncompleteGang> out;
        if (end != GangEnd::None)
            finish(end);
        else if (leader_is_finishing())
            work_.notes.push_back(fmt::format("Gang {:?} waits for rank 0 to end.", policy_.name()));
        else if (const auto* stopping = shutting_down())
            work_.notes.push_back(fmt::format("Gang {:?} waits for the node of rank {} to shut down.",
                                              policy_.name(), rank_of(*stopping)));
        else if (const auto* interrupted = not_requeued())
            fail(*interrupted, "was interrupted and has requeue = false");
        else if (const auto* culprit = out_of_attempts())
            fail(*culprit, "has no reschedule attempts left");
        else if (std::ranges::any_of(members_, &GangMember::missing))
            out = recover();
        else if (std::ranges::any_of(members_, [](const auto& member) { return member.wish.has_value(); }))
            place();
        drop_superseded();
        return out;
    }

 private:
    bool is_due(int64_t at) const { return at - work_.now <= kRescheduleWindow; }
    bool is_unreachable(const AllocRecord& record) const {
        return !record.brief.client_terminal && is_cut_off(work_.state.node(record.brief.node_id).get());
    }
    bool holds(const GangMember& member) const {
        return member.record && holds_resources(*member.record) && !stops_.stopped(member.record);
    }
    bool is_forced(const GangMember& member) const {
        return member.missing() && member.record->alloc->desired_transition().force_reschedule() &&
               may_reschedule(*member.group);
    }
    std::optional<int64_t> retry_time(const GangMember& member) const {
        if (is_forced(member)) return work_.now;
        if (excused_reschedules_.empty())
            return reschedule_time(*member.record->alloc, *member.group, work_.now);
        auto alloc = *member.record->alloc;
        remove_reschedules(*alloc.mutable_reschedule_tracker(), excused_reschedules_);
        return reschedule_time(alloc, *member.group, work_.now);
    }
    int64_t rank_of(const GangMember& member) const { return &member - members_.data(); }

    // Lists the members in rank order, and takes their placements out of the reconciler's result.
    void find_members(const std::vector<AllocPtr>& allocs) {
        for (const auto& group : work_.job->task_groups())
            for (int64_t i = 0; group.gang() == policy_.name() && i < group.count(); ++i)
                members_.push_back({&group, fmt::format("{}.{}[{}]", work_.job->id(), group.name(), i)});
        std::map<std::string_view, GangMember*> named;
        for (auto& member : members_) named[member.name] = &member;
        for (auto record : allocs) {
            if (const auto found = named.find(record->brief.name); found != named.end()) {
                auto& newest = found->second->record;
                if (!newest || age_order(newest) < age_order(record)) std::swap(newest, record);
            }
            if (record && holds_resources(*record)) stops_.add(stop_of(record, model::STOP_NOT_NEEDED));
        }
        std::erase_if(wanted_.place, [&](const PlaceWish& wish) {
            if (model::find_group(*work_.job, wish.group->name())->gang() != policy_.name()) return false;
            if (const auto found = named.find(wish.name); found != named.end() && !wish.in_stead)
                found->second->wish = wish;
            return true;
        });
    }

    std::pair<bool, uint64_t> age_order(const AllocPtr& record) const {
        return {!record->brief.client_terminal && !stops_.stopped(record), record->brief.create_index};
    }

    GangMember::Phase phase_of(const GangMember& member) const {
        if (!member.record) return GangMember::Unplaced;
        if (stops_.contains(member.record)) return GangMember::Displaced;
        const auto& alloc = *member.record->alloc;
        const bool current =
            is_of_run(work_.state, *work_.job, *member.record) || fallback_.applies(*member.group);
        const bool failed = current && alloc.client_status() == model::kAllocClientFailed;
        if (current && work_.job->type() == model::kJobTypeBatch &&
            alloc.client_status() == model::kAllocClientComplete &&
            is_complete(attempt_outcome(*member.record)))
            return GangMember::Complete;
        if (model::server_terminal(alloc)) {
            if (current && model::stop_reason(alloc) == model::STOP_GANG_FAILED) return GangMember::Abandoned;
            if (failed && model::stop_reason(alloc) == model::STOP_RESCHEDULED) return GangMember::Failed;
            return lacks_successor(alloc) ? GangMember::Displaced : GangMember::Unplaced;
        }
        // The reconciler reschedules a live allocation only if its node is disconnected.
        if (!model::client_terminal(alloc))
            return member.wish && member.wish->reschedule ? GangMember::Displaced : GangMember::Running;
        if (failed) return GangMember::Failed;
        return alloc.client_status() == model::kAllocClientComplete ? GangMember::Unplaced
                                                                    : GangMember::Displaced;
    }

    bool is_any_forced() const {
        return std::ranges::any_of(members_, [&](const auto& member) { return is_forced(member); });
    }

    bool resumes(const GangMember& member) const {
        return member.record && awaits_resumption(work_.state, member.record);
    }
    bool is_resuming() const {
        return std::ranges::any_of(members_, [&](const GangMember& member) { return resumes(member); });
    }

    // Returns a member that a shutdown is still stopping, if any. Its peers may fail first, but can resume
    // only together with it. Its end or the loss of its node causes the next evaluation.
    const GangMember* shutting_down() const {
        const auto found = std::ranges::find_if(members_, [&](const GangMember& member) {
            return member.phase == GangMember::Running &&
                   member.record->brief.client_status == model::kAllocClientRunning && resumes(member);
        });
        return found == members_.end() ? nullptr : &*found;
    }

    // A gang that has failed can run again until its members have confirmed their stops, because the
    // interruption that caused the failure may come to light only then.
    bool has_failed_for_good() const {
        const auto allows_requeue = [](const auto& member) { return model::allows_requeue(*member.group); };
        return std::ranges::count(members_, GangMember::Abandoned, &GangMember::phase) > 0 &&
               (has_outcome(work_) || !std::ranges::all_of(members_, allows_requeue));
    }

    // Members that fail because another one was interrupted are interrupted too, and use no attempt.
    void excuse_failures() {
        if (work_.job->type() != model::kJobTypeBatch || has_failed_for_good() ||
            std::ranges::none_of(members_, &GangMember::missing))
            return;
        std::vector<AllocPtr> records;
        for (const auto& member : members_)
            records.push_back(member.phase == GangMember::Unplaced ? nullptr : member.record);
        excused_reschedules_ = excused_reschedules(work_.state, records);
        incident_ = find_gang_incident(work_.state, records, work_.now);
        if (!incident_) return;
        for (auto& member : members_) {
            const bool ended = member.phase == GangMember::Failed || member.phase == GangMember::Abandoned;
            if (!ended) continue;
            // The fault itself is counted, which limits how often a program can cause one.
            member.excused = !model::is_requeued_after_fault(*member.record->alloc, *member.group);
            member.phase = member.excused ? GangMember::Displaced : GangMember::Failed;
        }
        if (std::ranges::none_of(members_, &GangMember::excused)) return;
        // The others have not outlasted its absence, so it has no gang to return to.
        for (auto& member : members_)
            if (member.phase == GangMember::Running && is_unreachable(*member.record))
                member.phase = GangMember::Displaced;
    }

    // Workers may fail as soon as the leader's program has ended, while its other tasks still run.
    bool leader_is_finishing() const {
        return policy_.completion() == model::kCompletionLeader && !leader_moves() &&
               model::main_tasks_succeeded(*members_[0].record->alloc, *members_[0].group);
    }

    // Returns a member that was interrupted and must not run again, if any.
    const GangMember* not_requeued() const {
        if (is_any_forced()) return nullptr;
        const bool has_failures = std::ranges::count(members_, GangMember::Failed, &GangMember::phase) > 0;
        for (const auto& member : members_) {
            if (model::allows_requeue(*member.group) || !member.record ||
                member.phase == GangMember::Complete)
                continue;
            // A member on a disconnected node can return, unless the others have failed without it.
            if (member.phase == GangMember::Running && !(has_failures && is_unreachable(*member.record)))
                continue;
            // A gang that releases its resources while it waits for a reschedule has not been interrupted.
            const auto reason = member.record->brief.stop_reason;
            if (reason != model::STOP_GANG_REQUEUED && reason != model::STOP_GANG_RESTARTED &&
                is_interrupted(work_.state, *work_.job, *member.record))
                return &member;
        }
        return nullptr;
    }

    // Returns the member because of which the gang cannot become whole again, if any.
    const GangMember* out_of_attempts() const {
        if (is_any_forced()) return nullptr;
        const GangMember* abandoned = nullptr;
        for (const auto& member : members_) {
            if (member.phase == GangMember::Abandoned)
                abandoned = &member;
            else if (member.phase != GangMember::Failed)
                continue;
            if (member.record->brief.client_status == model::kAllocClientFailed && !retry_time(member))
                return &member;
        }
        return abandoned;
    }

    StopWish stop_of(const AllocPtr& record, model::StopReason reason) const {
        const bool lost =
            is_unreachable(*record) &&
            !stop_awaits_node(*record, work_.state.node(record->brief.node_id).get(), work_.now);
        return {record, reason, std::string(lost ? model::kAllocClientLost : "")};
    }

    // The stop reasons of the members record why the gang ended, for later evaluations.
    void finish(GangEnd end) {
        const bool timed_out = end == GangEnd::TimedOut;
        for (const auto& member : members_) {
            if (member.phase == GangMember::Unplaced) continue;
            const bool reported = server::timed_out(*member.record);
            if (timed_out ? !reported : member.phase != GangMember::Complete)
                stops_.insist(stop_of(member.record,
                                      timed_out ? model::STOP_GANG_TIMED_OUT : model::STOP_GANG_COMPLETED));
        }
        work_.notes.push_back(fmt::format("Gang {:?} ended because {}.", policy_.name(),
                                          timed_out ? "it reached its time limit" : "rank 0 succeeded"));
    }

    void fail(const GangMember& culprit, std::string_view reason) {
        // This reason makes the run's outcome an interruption, whatever the other members have exited with.
        if (!model::allows_requeue(*culprit.group) && is_unreachable(*culprit.record)) {
            stops_.add(stop_of(culprit.record, model::STOP_NODE_LOST));
            if (culprit.phase == GangMember::Abandoned) stops_.revise(culprit.record, model::STOP_NODE_LOST);
        }
        for (const auto& member : members_)
            if (holds(member)) stops_.add(stop_of(member.record, model::STOP_GANG_FAILED));
        work_.notes.push_back(fmt::format("Gang {:?} failed: rank {} {}, so all members were stopped.",
                                          policy_.name(), rank_of(culprit), reason));
    }

    int64_t missing_since(const GangMember& member) const {
        const auto& record = *member.record;
        return record.brief.terminal() ? record.brief.modify_time
                                       : disconnected_since(*record.alloc, work_.now);
    }

    std::string cause() const {
        if (std::ranges::any_of(members_, &GangMember::excused))
            return fmt::format("rank {} was interrupted", incident_->rank);
        const auto order = [&](const GangMember& member) {
            if (!member.missing()) return std::pair(2, int64_t{0});
            const bool bystander = member.record->brief.stop_reason == model::STOP_GANG_REQUEUED;
            return std::pair(bystander ? 1 : 0, missing_since(member));
        };
        const auto& first = *std::ranges::min_element(members_, {}, order);
        const auto& alloc = *first.record->alloc;
        if (alloc.desired_status() == model::kAllocDesiredEvict) return "it was preempted";
        const bool lost = alloc.client_status() == model::kAllocClientLost || is_unreachable(*first.record);
        const bool failed = alloc.client_status() == model::kAllocClientFailed;
        return fmt::format("rank {} {}", rank_of(first),
                           failed ? "failed"
                           : lost ? "lost its node"
                                  : "was stopped");
    }

    // One failure usually causes the others, so the earliest reschedule time counts for all.
    int64_t replacement_time() const {
        std::optional<int64_t> retry;
        int64_t stopped = 0;  // when unreachable clients have stopped their members
        for (const auto& member : members_) {
            if (const auto at = member.phase == GangMember::Failed ? retry_time(member) : std::nullopt)
                retry = std::min(*at, retry.value_or(*at));
            if (member.missing() && (member.record->brief.client_status == model::kAllocClientLost ||
                                     (stops_.contains(member.record) && is_unreachable(*member.record))))
                stopped = std::max(stopped, stopped_by_client_at(*member.record, work_.now));
        }
        return std::max({retry.value_or(0), stopped, restarts_all() ? silent_members_lost_at() : 0});
    }

    // The replacement of a member with `wait_until_lost` cannot start until then. The others would start
    // without it, and use up their time limit or fail.
    int64_t silent_members_lost_at() const {
        int64_t latest = 0;
        for (const auto& member : members_) {
            if (member.phase == GangMember::Unplaced || !is_unreachable(*member.record)) continue;
            const auto node = work_.state.node(member.record->brief.node_id);
            if (stop_awaits_node(*member.record, node.get(), work_.now))
                latest = std::max(latest, given_up_at(*member.record, *node));
        }
        return latest;
    }

    IncompleteGang recover() {
        IncompleteGang out{policy_.name(), cause()};
        for (const auto& member : members_)
            if (incident_ && member.missing() && member.record->brief.stop_reason == model::STOP_GANG_FAILED)
                stops_.revise(member.record, release_reason(member));
        int64_t since = work_.now;
        for (const auto& member : members_)
            if (member.missing()) since = std::min(since, missing_since(member));
        const int64_t deadline =
            since + (policy_.has_recovery_timeout() ? policy_.recovery_timeout() : kGangRecoveryTimeout);
        if (is_due(deadline)) release();
        for (const auto& member : members_) {
            if (!holds(member)) continue;
            out.release_at = deadline;
            out.deadline = member.record->alloc->gang().deadline();
        }
        out.restarts = restarts_all();
        if (const int64_t at = replacement_time(); is_due(at))
            place();
        else
            out.replace_at = at;
        return out;
    }

    // Later evaluations read from it whether the member uses an attempt.
    static model::StopReason release_reason(const GangMember& member) {
        return member.phase == GangMember::Failed ? model::STOP_RESCHEDULED : model::STOP_GANG_REQUEUED;
    }

    void release() {
        for (auto& member : members_) {
            if (!holds(member)) continue;
            stops_.add(stop_of(member.record, release_reason(member)));
            if (member.phase != GangMember::Failed) member.phase = GangMember::Displaced;
        }
    }

    // Tasks read the address of rank 0 only when they start.
    bool leader_moves() const { return members_[0].phase != GangMember::Running || members_[0].wish; }

    bool restarts_all() const {
        // A member keeps its files only if it is placed together with the one that was shut down.
        const auto is_bystander = [&](const GangMember& member) {
            return member.missing() && !resumes(member);
        };
        // The older members do not accept a replacement. This also ends the incident, and its excuses.
        const auto failed_to_join = [&](const GangMember& member) {
            return member.excused && member.record->brief.create_time >= incident_->time;
        };
        return leader_moves() || std::ranges::any_of(members_, failed_to_join) ||
               (is_resuming() && std::ranges::any_of(members_, is_bystander));
    }

    void place() {
        const bool all = restarts_all(), resuming = is_resuming();
        for (const auto& member : members_) {
            const bool unplaced = member.phase == GangMember::Unplaced;
            if (!all && !unplaced && !member.missing() && !member.wish) continue;
            // A corrected version of a service takes over the sticky disks of its failed members.
            const bool inherits =
                !unplaced || (member.record && work_.job->type() == model::kJobTypeService &&
                              member.record->brief.stop_reason == model::STOP_GANG_FAILED);
            PlaceWish wish{member.name, member.group, inherits ? member.record : nullptr, std::nullopt};
            wish.reschedule = member.phase == GangMember::Failed;
            wish.resumes = resuming;
            wish.excused_reschedules = excused_reschedules_;
            if (holds(member))
                wish.stop = stop_of(member.record, member.excused     ? model::STOP_GANG_REQUEUED
                                                   : member.missing() ? model::STOP_RESCHEDULED
                                                   : member.wish      ? model::STOP_UPDATING
                                                                      : model::STOP_GANG_RESTARTED);
            placed_.insert(&member);
            wanted_.place.push_back(fallback_.resolve(std::move(wish)));
        }
    }

    // Drops the reconciler's updates and follow-ups of members that do not stay, and corrects its counts.
    void drop_superseded() {
        std::set<AllocPtr> leaving;
        const std::set<AllocPtr> updated(wanted_.in_place.begin(), wanted_.in_place.end());
        std::map<std::string, model::DesiredUpdates> counts;
        for (const auto& member : members_) {
            auto& count = counts[member.group->name()];
            const bool placed = placed_.contains(&member);
            if (placed && member.phase == GangMember::Running)
                count.set_destructive_update(count.destructive_update() + 1);
            else if (placed)
                count.set_place(count.place() + 1);
            if (placed && member.phase == GangMember::Failed)
                count.set_reschedule_now(count.reschedule_now() + 1);
            if (placed || member.missing() || stops_.contains(member.record))
                leaving.insert(member.record);
            else if (updated.contains(member.record))
                count.set_in_place_update(count.in_place_update() + 1);
            else
                count.set_ignore(count.ignore() + 1);
        }
        for (const auto& [group, count] : counts) {
            auto& desired = wanted_.desired[group];
            desired.set_migrate(std::min(desired.migrate(), count.place()));
            desired.set_place(count.place() - desired.migrate());
            desired.set_destructive_update(count.destructive_update());
            desired.set_in_place_update(count.in_place_update());
            desired.set_reschedule_now(count.reschedule_now());
            desired.set_ignore(count.ignore());
        }
        const auto leaves = [&](const AllocPtr& one) {
            return leaving.contains(one) || stops_.contains(one);
        };
        std::erase_if(wanted_.in_place, leaves);
        std::erase_if(wanted_.later, [&](const LaterWish& later) { return leaving.contains(later.alloc); });
    }

    Work& work_;
    Reconciled& wanted_;
    PlannedStops& stops_;
    const model::GangPolicy& policy_;
    const Fallback fallback_{work_.state, work_.job};
    std::vector<GangMember> members_;  // by rank
    std::set<const GangMember*> placed_;
    std::optional<GangIncident> incident_;
    std::set<int64_t> excused_reschedules_;
};

}  // namespace

std::vector<IncompleteGang> recover_gangs(Work& work, Reconciled& wanted) {
    const auto& job = *work.job;
    const Fallback fallback(work.state, work.job);
    // After a failed update, replacements may run a version without the gang. They are placed one by one.
    const auto falls_back_to_replicas = [&](const model::TaskGroup& group) {
        const auto is_replica = [&](const AllocPtr& previous) {
            const auto version = fallback.resolve({"", &group, previous, std::nullopt}).earlier;
            return version && !model::recovers_together(*version, group.name());
        };
        const auto has_replica = [&](const AllocPtr& one) {
            return one->alloc.task_group() == group.name() && !is_leftover(*one, job) &&
                   (!one->brief.server_terminal || lacks_successor(*one->alloc)) && is_replica(one);
        };
        return fallback.applies(group) &&
               (is_replica(nullptr) ||
                std::ranges::any_of(work.state.job_allocs(job.namespace_(), job.id()), has_replica));
    };
    std::map<std::string_view, std::string_view> gang_of;  // by group
    for (const auto& group : job.task_groups())
        if (!group.gang().empty() && !falls_back_to_replicas(group) &&
            (job.type() == model::kJobTypeBatch || model::recovers_together(job, group.name())))
            gang_of[group.name()] = group.gang();
    std::map<std::string_view, std::vector<AllocPtr>> gangs;
    std::set<AllocPtr> orphans;  // held for a gang that the job no longer has
    work.state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        const auto gang = gang_of.empty() ? gang_of.end() : gang_of.find(record->alloc.task_group());
        const bool member =
            gang != gang_of.end() && record->alloc->next_allocation().empty() && !is_leftover(*record, job);
        if (member) gangs[gang->second].push_back(record);
        if (held_for_replacement(*record) && !(member && model::recovers_together(job, gang->first)))
            orphans.insert(record);
    });
    if (gangs.empty() && orphans.empty()) return {};

    PlannedStops stops(work, wanted);
    for (const auto& record : orphans) stops.add({record, model::STOP_UPDATING, ""});
    for (auto& wish : wanted.place)
        if (wish.stop && orphans.contains(wish.stop->alloc)) wish.stop.reset();
    std::vector<IncompleteGang> out;
    for (const auto& [name, allocs] : gangs) {
        auto policy = model::gang_policy(job, name);
        policy.set_name(std::string(name));  // the `gang` block is optional
        if (auto gang = GangRecovery(work, wanted, stops, policy).run(allocs))
            out.push_back(std::move(*gang));
    }
    return out;
}

void follow_up_gang(Work& work, const IncompleteGang& gang) {
    const bool blocked = std::ranges::any_of(work.job->task_groups(), [&](const auto& group) {
        const auto queued = work.queued.find(group.name());  // includes held placements
        return group.gang() == gang.name &&
               (work.failed.contains(group.name()) || (queued != work.queued.end() && queued->second > 0));
    });
    if (!blocked && gang.replace_at == 0) {
        work.notes.push_back(fmt::format(
            "Gang {:?} {} because {}.", gang.name,
            gang.restarts ? "restarted all members" : "replaced its missing members", gang.cause));
        return;
    }
    const auto time = [](int64_t at) { return format_rfc3339(at / kSecond * kSecond); };
    work.notes.push_back(
        fmt::format("Gang {:?} is incomplete because {}. It {}, and {}.", gang.name, gang.cause,
                    gang.release_at == 0 ? "has released its resources"
                                         : "holds its resources until " + time(gang.release_at),
                    blocked ? "waits for capacity" : "is rescheduled at " + time(gang.replace_at)));
    const auto [first, second] = std::minmax(gang.replace_at, gang.release_at);
    if (second == 0) return;
    const int64_t next = first != 0 ? first : second;
    evaluate_at(work, gang.deadline > work.now ? std::min(next, gang.deadline) : next,
                model::kTriggerGangRecovery);
}

}  // namespace drover::server::detail
