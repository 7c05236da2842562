// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/rolling_restart.h"

#include "base/clock.h"
#include "model/status.h"
#include "model/template_restart.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/stop_budget.h"
#include "server-lite/serving/surge.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr int64_t kRequestLapseNs = kMinute;  // a caller that is silent for this long has given up
constexpr int64_t kRecoveryPollNs = kSecond;
constexpr int64_t kProposalNs =
    100 * kMillisecond;  // from a grant or report until it modifies the allocation

// Returns whether an allocation that is serving now has yet to show that it stays up. If it fails after a
// restart, the template change need not be the cause.
bool is_unproven(const model::TaskGroup& group, const AllocRecord& record, int64_t now) {
    const auto& alloc = *record.alloc;
    if (awaits_restart(record) || is_paused(alloc)) return true;
    if (alloc.deployment_status().canary() && !alloc.deployment_status().healthy()) return true;
    // Any change of the allocation resets min_uptime(), even an update or the report that it is healthy.
    const auto& verdict = alloc.deployment_status();
    if (verdict.healthy() && (alloc.modify_time() - verdict.timestamp() < kProposalNs ||
                              now - verdict.timestamp() < settle_time(group)))
        return false;
    const bool was_updated_in_place = alloc.alloc_modify_index() == alloc.modify_index();
    return !was_updated_in_place && started_after_failure(alloc) &&
           min_uptime(alloc, now) < settle_time(group);
}

uint64_t count_restarts(const model::Allocation& alloc) {
    uint64_t count = 0;
    for (const auto& [name, task] : alloc.task_states()) count += task.restarts();
    return count;
}

// Returns for how long the shutdown delays can keep a task running after its restart was granted.
int64_t delay_before_signal(const model::TaskGroup& group) {
    int64_t longest = 0;
    for (const auto& task : group.tasks()) longest = std::max(longest, task.shutdown_delay());
    return group.shutdown_delay() + longest;
}

// Returns whether a slow client may still report the restart that was granted at `granted`. Until it does,
// the allocation looks healthy without having recovered.
bool awaits_restart_report(const AllocRecord& record, const model::TaskGroup& group, int64_t granted,
                           int64_t now) {
    constexpr int64_t kLateReportNs = kMinute;
    const int64_t age = now - granted;
    return age >= 0 && age - delay_before_signal(group) < kLateReportNs && !record.brief.terminal() &&
           record.brief.create_time < granted && min_uptime(*record.alloc, now) + kProposalNs >= age;
}

// Older servers cannot store which allocations a template change has restarted.
bool records_restarts(const State& of) {
    return has(of, Feature::TemplateRestarts);
}

std::string restart_group_key(const JobId& job, const std::string& group) {
    return pair_key(job_key(job.first, job.second), group);
}

}  // namespace

int64_t recovery_deadline(const model::TaskGroup& group) {
    constexpr int64_t kDefaultNs = 10 * kMinute;
    const int64_t deadline = model::template_deadline(group);
    return deadline > 0 ? deadline : kDefaultNs;
}

void RollingRestart::begin(const State& /*state*/) {
    term_.post([this] { resume(); });
}

// An allocation that a node reports after a restore can bring the time of a restart with it.
void RollingRestart::changed(const Effects& effects) {
    const auto is_adopted_restart = [&](const AllocPtr& record) {
        return record->brief.create_index < effects.state->restored && restart_time(*record) != 0;
    };
    if (std::ranges::any_of(effects.placed, is_adopted_restart)) term_.post([this] { resume(); });
}

void RollingRestart::resume() {
    const auto state = replica_.store.snapshot();
    state->jobs.each([&](std::string_view, const JobPtr& job) {
        if (model::runs_to_completion(job->type())) return;
        state->allocs.each_in(Allocs::ByJob, Jobs::key(*job), [&](const AllocPtr& record) {
            if (restart_time(*record) == 0) return;
            const std::lock_guard lock(mutex_);
            watch_group({job->namespace_(), job->id()}, record->alloc->task_group());
        });
    });
}

void RollingRestart::watch_group(const JobId& id, const std::string& name) {
    if (watched_.insert(restart_group_key(id, name)).second)
        term_.after(kRecoveryPollNs, [this, id, name] { record_progress(id, name); });
}

void RollingRestart::record_progress(const JobId& id, const std::string& name) {
    // Proposing under the lock orders this command before any later grant.
    const std::lock_guard lock(mutex_);
    const auto key = restart_group_key(id, name);
    watched_.erase(key);
    if (granting_.contains(key)) return watch_group(id, name);
    const auto state = replica_.store.snapshot();
    auto job = state->job(id.first, id.second);
    if (job) job = version_to_run(*state, job);
    const auto* group = job ? model::find_group(*job, name) : nullptr;
    if (!group) return;
    const int64_t now = replica_.runtime.unix_now();
    auto kept = unrecovered(*state, *job, *group, now);
    cmd::Command command;
    auto& transitions = *command.mutable_alloc_transition()->mutable_transitions();
    for (const auto& record : state->job_allocs(id.first, id.second)) {
        if (record->alloc.task_group() != name) continue;
        const std::string alloc_id(record->brief.id);
        const int64_t stored = restart_time(*record);
        // A restart can be too fast to tell from the times alone.
        const auto turn = turns_.find(alloc_id);
        const bool reported = turn != turns_.end() && count_restarts(*record->alloc) > turn->second.restarts;
        if (stored != 0 && !reported && awaits_restart_report(*record, *group, stored, now))
            kept.emplace(alloc_id, stored);
        if (reported && turn->second.until_reported) kept.erase(alloc_id);
        const int64_t since = kept.contains(alloc_id) ? kept.at(alloc_id) : 0;
        if (since != stored) transitions[alloc_id].set_template_restart_time(since);
    }
    if (!kept.empty() || !transitions.empty()) watch_group(id, name);
    if (!transitions.empty())
        term_.propose_quietly(std::move(command), "record a rolling restart's progress");
}

bool RollingRestart::is_down(const State& state, const model::TaskGroup& group, const AllocRecord& record,
                             int64_t now) const {
    const auto& alloc = *record.alloc;
    // If the allocation was last modified before this leader took over, assume that it restarted at that
    // time. The modification may have been the previous leader granting a restart.
    const int64_t stable_for =
        std::min(min_uptime(alloc, now), now - std::min(alloc.modify_time(), term_.steady_since()));
    const auto turn = turns_.find(alloc.id());
    return (turn != turns_.end() && turn->second.settles_at > replica_.runtime.mono_now()) ||
           stable_for < settle_time(group) || !is_fully_up(state, record);
}

RollingRestart::RestartTimes RollingRestart::unrecovered(const State& state, const model::Job& job,
                                                         const model::TaskGroup& group, int64_t now) const {
    const int64_t deadline = recovery_deadline(group), steady = std::min(now, term_.steady_since());
    RestartTimes restarts;
    for (const auto& [record, stored, extra] : replicas_of(state, job, group)) {
        if (stored == 0) continue;
        // Restart the deadline if the stored time may come from a different clock.
        const int64_t since = stored > now || steady - stored >= deadline ? steady : stored;
        if (now - since < deadline && is_down(state, group, *record, now))
            restarts[record->alloc->id()] = since;
    }
    return restarts;
}

RollingRestart::Decision RollingRestart::decide(const State& state, const model::Job& job,
                                                const model::TaskGroup& group, const AllocRecord& record,
                                                Cause cause, int64_t caller_waited, int64_t now) {
    const bool by_template = cause == Cause::Template;
    if (by_template && (group.update().max_parallel() == 0 || model::template_deadline(group) == 0))
        return {};
    const int64_t mono = replica_.runtime.mono_now();
    std::erase_if(requests_, [&](const auto& one) { return mono - one.second.last > kRequestLapseNs; });
    auto& request = requests_.try_emplace(record.alloc->id(), Request{mono, mono}).first->second;
    request.last = mono;
    // The entry may date from an earlier change, whose wait a crash of the task has ended.
    const int64_t waited = std::min(mono - request.first, caller_waited > 0 ? caller_waited : INT64_MAX);
    // Only a running task asks, so its request has overtaken the report that says whether it serves.
    if (by_template && record.brief.client_status == model::kAllocClientPending &&
        waited < model::template_deadline(group))
        return {.held_by = record.alloc->id(), .reason = "its start has not been reported yet"};
    // It is about to be stopped, and its replacement reads the new data at its start.
    if (by_template && has_surged(*record.alloc) && is_serving(state, record) &&
        waited < model::template_deadline(group))
        return {.held_by = record.alloc->next_allocation(), .reason = "a drain is replacing the allocation"};
    // An unproven allocation's restart uses no budget, but it must not seem to serve until that is reported.
    std::set<std::string_view> about_to_restart;
    for (const auto& [id, turn] : turns_)
        if (const auto other = state.alloc(id); other && id != record.brief.id && records_restarts(state) &&
                                                (restart_time(*other) == 0 || turn.until_reported) &&
                                                turn.settles_at + delay_before_signal(group) > mono &&
                                                is_serving(state, *other) &&
                                                count_restarts(*other->alloc) <= turn.restarts)
            about_to_restart.insert(id);
    // The deadline uses this leader's time alone, or all restarts would be overdue after an outage.
    StopBudget budget(state, job, group,
                      {StopOperation::Restart, now, now - std::max(waited, caller_waited),
                       by_template && waited >= model::template_deadline(group)},
                      about_to_restart);
    // An operator restarts one allocation at a time, and does not wait for those that were not serving.
    const bool is_free = budget.is_free(record);
    if (is_free &&
        (!by_template || !records_restarts(state) || budget.remaining_unproven(record) == INT64_MAX))
        return {};
    if (!records_restarts(state))
        for (const auto& replica : replicas_of(state, job, group))
            if (is_down(state, group, *replica.record, now)) budget.take(*replica.record);
    if (const auto refusal = budget.check(record))
        return {.held_by = refusal->awaited.record->alloc->id(), .reason = describe(*refusal)};
    if (!records_restarts(state)) return {};
    // Further changes do not extend the deadline.
    if (const int64_t earlier = restart_time(record); earlier != 0 && by_template)
        return {.restart_time = earlier};
    if (!by_template || !is_unproven(group, record, now)) return {.restart_time = now};
    // A drain or an update would otherwise rely on it.
    return {.restart_time = is_serving(state, record) ? now : 0, .until_reported = true};
}

void RollingRestart::take(const std::string& alloc_id, Cause cause, const Done& done, int64_t waited) {
    std::unique_lock lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto record = state->alloc(alloc_id);
    if (!record) return done(make_error(Code::NotFound, "alloc not found"));
    const auto& alloc = *record->alloc;
    const JobId job_id(alloc.namespace_(), alloc.job_id());
    const auto group = restart_group_key(job_id, alloc.task_group());
    auto job = state->job(alloc.namespace_(), alloc.job_id());
    if (job) job = version_to_run(*state, job);
    const auto* spec = job ? model::find_group(*job, alloc.task_group()) : nullptr;
    const int64_t now = replica_.runtime.unix_now();
    std::erase_if(turns_, [&](const auto& turn) {
        return turn.second.settles_at + kRequestLapseNs <= replica_.runtime.mono_now();
    });
    Decision decision;
    // A new process could take back a lock that the allocation has lost to its replacement.
    if (cause == Cause::Template && record->brief.terminal())
        decision = {.held_by = alloc_id, .reason = "the allocation has been stopped"};
    else if (const auto granting = granting_.find(group); granting != granting_.end())
        decision = {.held_by = granting->second, .reason = "another restart is being granted"};
    else if (spec)
        decision = decide(*state, *job, *spec, *record, cause, waited, now);
    if (!decision.held_by.empty()) {
        cluster::TakeTurnResponse response;
        response.mutable_meta()->set_index(state->index);
        response.set_held_by(std::move(decision.held_by));
        response.set_reason(std::move(decision.reason));
        return done(std::move(response));
    }
    granting_[group] = alloc.id();
    watch_group(job_id, alloc.task_group());
    lock.unlock();
    // Even an empty transition updates the allocation's modify time, from which a new leader infers that the
    // client may not have reported the restart yet.
    cmd::Command command;
    auto& desired = (*command.mutable_alloc_transition()->mutable_transitions())[alloc.id()];
    if (decision.restart_time != 0) desired.set_template_restart_time(decision.restart_time);
    if (has(*state, Feature::StopBudget)) command.mutable_alloc_transition()->set_decided_at(state->index);
    const int64_t settle = spec ? settle_time(*spec) : 0;
    term_.propose(
        std::move(command), [this, group, alloc_id, settle, restarts = count_restarts(alloc),
                             until_reported = decision.until_reported, done](const Result<uint64_t>& index) {
            {
                const std::lock_guard again(mutex_);
                granting_.erase(group);
                if (index) requests_.erase(alloc_id);
                if (index)
                    turns_[alloc_id] = {replica_.runtime.mono_now() + settle, restarts, until_reported};
            }
            if (!index && index.error().code() != Code::Aborted) return done(index.error());
            cluster::TakeTurnResponse response;
            if (index) {
                response.mutable_meta()->set_index(*index);
            } else {
                response.set_held_by(alloc_id);
                response.set_reason(index.error().message());
            }
            done(std::move(response));
        });
}

}  // namespace drover::server
