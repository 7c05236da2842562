// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/gang_recovery.h"

#include "model/gangs.h"
#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/scheduler/reconcile/gang_end.h"
#include "server-lite/scheduler/reconcile/gang_members.h"

namespace drover::server::detail {
namespace {

constexpr int64_t kGangRecoveryTimeout = kMinute;

class GangRecovery {
 public:
    GangRecovery(Work& work, Reconciled& wanted, PlannedStops& stops, const model::GangPolicy& policy,
                 const std::vector<AllocPtr>& allocs)
        : work_(work),
          wanted_(wanted),
          stops_(stops),
          policy_(policy),
          gang_(work, wanted, stops, policy, allocs) {}

    std::optional<IncompleteGang> run(GangEnd end) {
        if (members_.empty()) return std::nullopt;
        std::optional<IncompleteGang> out;
        if (end != GangEnd::None)
            finish(end);
        else if (gang_.leader_is_finishing())
            work_.notes.push_back(fmt::format("Gang {:?} waits for rank 0 to end.", policy_.name()));
        else if (const auto* stopping = gang_.shutting_down())
            work_.notes.push_back(fmt::format("Gang {:?} waits for the node of rank {} to shut down.",
                                              policy_.name(), gang_.rank_of(*stopping)));
        else if (const auto* interrupted = gang_.not_requeued())
            fail(*interrupted, "was interrupted and has requeue = false");
        else if (const auto* culprit = gang_.out_of_attempts())
            fail(*culprit, "has no reschedule attempts left");
        else if (std::ranges::any_of(members_, &GangMember::missing))
            out = recover();
        else if (std::ranges::any_of(members_, [](const auto& member) { return member.wish.has_value(); }))
            out = update();
        drop_superseded();
        return out;
    }

 private:
    bool is_due(int64_t at) const { return at - work_.now <= kRescheduleWindow; }
    // The stop reasons of the members record why the gang ended, for later evaluations.
    void finish(GangEnd end) {
        const bool timed_out = end == GangEnd::TimedOut;
        for (const auto& member : members_) {
            if (member.phase == GangMember::Unplaced) continue;
            const bool reported = server::timed_out(*member.record);
            if (timed_out ? !reported : member.phase != GangMember::Complete)
                stops_.insist(gang_.stop_of(
                    member.record, timed_out ? model::STOP_GANG_TIMED_OUT : model::STOP_GANG_COMPLETED));
        }
        work_.notes.push_back(fmt::format("Gang {:?} ended because {}.", policy_.name(),
                                          timed_out ? "it reached its time limit" : "rank 0 succeeded"));
    }

    void fail(const GangMember& culprit, std::string_view reason) {
        // This reason makes the run's outcome an interruption, whatever the other members have exited with.
        if (!model::allows_requeue(*culprit.group) && gang_.is_unreachable(*culprit.record)) {
            stops_.add(gang_.stop_of(culprit.record, model::STOP_NODE_LOST));
            if (culprit.phase == GangMember::Abandoned) stops_.revise(culprit.record, model::STOP_NODE_LOST);
        }
        for (const auto& member : members_)
            if (gang_.holds(member)) stops_.add(gang_.stop_of(member.record, model::STOP_GANG_FAILED));
        work_.notes.push_back(fmt::format("Gang {:?} failed: rank {} {}, so all members were stopped.",
                                          policy_.name(), gang_.rank_of(culprit), reason));
    }

    IncompleteGang recover() {
        IncompleteGang out{policy_.name(), gang_.cause()};
        for (const auto& member : members_)
            if (gang_.has_incident() && member.missing() &&
                member.record->brief.stop_reason == model::STOP_GANG_FAILED)
                stops_.revise(member.record, release_reason(member));
        int64_t since = work_.now;
        for (const auto& member : members_)
            if (member.missing()) since = std::min(since, gang_.missing_since(member));
        const int64_t deadline =
            since + (policy_.has_recovery_timeout() ? policy_.recovery_timeout() : kGangRecoveryTimeout);
        if (is_due(deadline)) release();
        for (const auto& member : members_) {
            if (!gang_.holds(member)) continue;
            out.release_at = deadline;
            out.deadline = member.record->alloc->gang().deadline();
        }
        out.restarts = gang_.restarts_all();
        if (const int64_t at = gang_.replacement_time(); is_due(at))
            place();
        else
            out.replace_at = at;
        return out;
    }

    std::optional<IncompleteGang> update() {
        const int64_t at = work_.job->type() == model::kJobTypeBatch ? gang_.replacement_time() : 0;
        if (is_due(at)) {
            place();
            return std::nullopt;
        }
        IncompleteGang out{policy_.name(), "the node of a member is disconnected"};
        out.release_at = out.replace_at = at;
        return out;
    }

    // Later evaluations read from it whether the member uses an attempt.
    static model::StopReason release_reason(const GangMember& member) {
        return member.phase == GangMember::Failed ? model::STOP_RESCHEDULED : model::STOP_GANG_REQUEUED;
    }

    void release() {
        for (auto& member : members_) {
            if (!gang_.holds(member)) continue;
            stops_.add(gang_.stop_of(member.record, release_reason(member)));
            if (member.phase != GangMember::Failed) member.phase = GangMember::Displaced;
        }
    }

    void place() {
        const bool all = gang_.restarts_all(), resuming = gang_.is_resuming();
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
            wish.excused_reschedules = gang_.excused_reschedules();
            if (gang_.holds(member))
                wish.stop = gang_.stop_of(member.record, member.excused     ? model::STOP_GANG_REQUEUED
                                                         : member.missing() ? model::STOP_RESCHEDULED
                                                         : member.wish      ? model::STOP_UPDATING
                                                                            : model::STOP_GANG_RESTARTED);
            placed_.insert(&member);
            wanted_.place.push_back(gang_.fallback().resolve(std::move(wish)));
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
    GangMembers gang_;
    std::vector<GangMember>& members_ = gang_.by_rank();
    std::set<const GangMember*> placed_;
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
        const auto end = gang_end(work, wanted, policy, allocs);
        if (end == GangEnd::None && policy.recovery() != model::kRecoveryTogether) continue;
        if (auto gang = GangRecovery(work, wanted, stops, policy, allocs).run(end))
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
