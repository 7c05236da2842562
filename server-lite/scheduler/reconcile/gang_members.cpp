// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/gang_members.h"

#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/handover.h"
#include "server-lite/scheduler/reconcile/run_controls.h"

namespace drover::server::detail {

GangMembers::GangMembers(Work& work, Reconciled& wanted, PlannedStops& stops, const model::GangPolicy& policy,
                         const std::vector<AllocPtr>& allocs)
    : work_(work), wanted_(wanted), stops_(stops), policy_(policy) {
    find(allocs);
    for (auto& member : members_) member.phase = phase_of(member);
    excuse_failures();
}

StopWish GangMembers::stop_of(const AllocPtr& record, model::StopReason reason) const {
    const bool lost = is_unreachable(*record) &&
                      !stop_awaits_node(*record, work_.state.node(record->brief.node_id).get(), work_.now);
    return {record, reason, std::string(lost ? model::kAllocClientLost : "")};
}

bool GangMembers::is_unreachable(const AllocRecord& record) const {
    return !record.brief.client_terminal && is_cut_off(work_.state.node(record.brief.node_id).get());
}

bool GangMembers::holds(const GangMember& member) const {
    return member.record && holds_resources(*member.record) && !stops_.stopped(member.record);
}

bool GangMembers::is_forced(const GangMember& member) const {
    return member.missing() && member.record->alloc->desired_transition().force_reschedule() &&
           (work_.job->type() == model::kJobTypeService || may_reschedule(*member.group));
}

std::optional<int64_t> GangMembers::retry_time(const GangMember& member) const {
    if (is_forced(member)) return work_.now;
    if (excused_reschedules_.empty()) return reschedule_time(*member.record->alloc, *member.group, work_.now);
    auto alloc = *member.record->alloc;
    remove_reschedules(*alloc.mutable_reschedule_tracker(), excused_reschedules_);
    return reschedule_time(alloc, *member.group, work_.now);
}

int64_t GangMembers::rank_of(const GangMember& member) const {
    return &member - members_.data();
}

// Lists the members in rank order, and takes their placements out of the reconciler's result.
void GangMembers::find(const std::vector<AllocPtr>& allocs) {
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

std::pair<bool, uint64_t> GangMembers::age_order(const AllocPtr& record) const {
    return {!record->brief.client_terminal && !stops_.stopped(record), record->brief.create_index};
}

GangMember::Phase GangMembers::phase_of(const GangMember& member) const {
    if (!member.record) return GangMember::Unplaced;
    if (stops_.contains(member.record)) return GangMember::Displaced;
    const auto& alloc = *member.record->alloc;
    const bool current =
        is_of_run(work_.state, *work_.job, *member.record) || fallback_.applies(*member.group);
    const bool failed = current && alloc.client_status() == model::kAllocClientFailed;
    if (current && work_.job->type() == model::kJobTypeBatch &&
        alloc.client_status() == model::kAllocClientComplete && is_complete(attempt_outcome(*member.record)))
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

bool GangMembers::is_any_forced() const {
    return std::ranges::any_of(members_, [&](const auto& member) { return is_forced(member); });
}

bool GangMembers::resumes(const GangMember& member) const {
    return member.record && awaits_resumption(work_.state, member.record);
}

bool GangMembers::is_resuming() const {
    if (std::ranges::any_of(members_, [&](const GangMember& member) { return resumes(member); })) return true;
    // A peer can notice the shutdown only after the member is back.
    std::vector<AllocPtr> records;
    for (const auto& member : members_)
        if (member.record) records.push_back(member.record);
    return std::ranges::any_of(members_, &GangMember::excused) && is_resumed_gang(work_.state, records);
}

const GangMember* GangMembers::shutting_down() const {
    const auto found = std::ranges::find_if(members_, [&](const GangMember& member) {
        // One whose main tasks have succeeded ends without an evaluation, which would end the wait.
        return member.phase == GangMember::Running &&
               member.record->brief.client_status == model::kAllocClientRunning && resumes(member) &&
               !model::main_tasks_succeeded(*member.record->alloc, *member.group);
    });
    return found == members_.end() ? nullptr : &*found;
}

// A gang that has failed can run again until its members have confirmed their stops, because the
// interruption that caused the failure may come to light only then.
bool GangMembers::has_failed_for_good() const {
    const auto allows_requeue = [](const auto& member) { return model::allows_requeue(*member.group); };
    return std::ranges::count(members_, GangMember::Abandoned, &GangMember::phase) > 0 &&
           (has_outcome(work_) || !std::ranges::all_of(members_, allows_requeue));
}

// Members that fail because another one was interrupted are interrupted too, and use no attempt.
void GangMembers::excuse_failures() {
    if (work_.job->type() != model::kJobTypeBatch || has_failed_for_good() ||
        std::ranges::none_of(members_, &GangMember::missing))
        return;
    std::vector<AllocPtr> records;
    records.reserve(members_.size());
    for (const auto& member : members_)
        records.push_back(member.phase == GangMember::Unplaced ? nullptr : member.record);
    excused_reschedules_ = server::excused_reschedules(work_.state, records);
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

bool GangMembers::leader_is_finishing() const {
    return policy_.completion() == model::kCompletionLeader && !leader_moves() &&
           model::main_tasks_succeeded(*members_[0].record->alloc, *members_[0].group);
}

const GangMember* GangMembers::not_requeued() const {
    if (is_any_forced()) return nullptr;
    const bool has_failures = std::ranges::count(members_, GangMember::Failed, &GangMember::phase) > 0;
    for (const auto& member : members_) {
        if (model::allows_requeue(*member.group) || !member.record || member.phase == GangMember::Complete)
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

const GangMember* GangMembers::out_of_attempts() const {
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

int64_t GangMembers::missing_since(const GangMember& member) const {
    const auto& record = *member.record;
    return record.brief.terminal() ? record.brief.modify_time : disconnected_since(*record.alloc, work_.now);
}

std::string GangMembers::cause() const {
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

int64_t GangMembers::replacement_time() const {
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
int64_t GangMembers::silent_members_lost_at() const {
    int64_t latest = 0;
    for (const auto& member : members_) {
        if (member.phase == GangMember::Unplaced || !is_unreachable(*member.record)) continue;
        const auto node = work_.state.node(member.record->brief.node_id);
        if (stop_awaits_node(*member.record, node.get(), work_.now))
            latest = std::max(latest, given_up_at(*member.record, *node));
    }
    return latest;
}

// Tasks read the address of rank 0 only when they start.
bool GangMembers::leader_moves() const {
    return members_[0].phase != GangMember::Running || members_[0].wish;
}

bool GangMembers::restarts_all() const {
    // A member keeps its files only if it is placed together with the one that was shut down.
    const auto is_bystander = [&](const GangMember& member) { return member.missing() && !resumes(member); };
    // The older members do not accept a replacement. This also ends the incident, and its excuses.
    const auto failed_to_join = [&](const GangMember& member) {
        return member.excused && member.record->brief.create_time >= incident_->time;
    };
    return leader_moves() || std::ranges::any_of(members_, failed_to_join) ||
           (is_resuming() && std::ranges::any_of(members_, is_bystander));
}

}  // namespace drover::server::detail
