// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/rolling_restart.h"

#include "base/clock.h"
#include "model/status.h"
#include "model/template_restart.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/template_restarts.h"

namespace drover::server {
namespace {

constexpr int64_t kRestartReportNs = 2 * kSecond;  // time for a client to report a granted restart
constexpr int64_t kRecoveryPollNs = kSecond;

// Returns a lower bound on the time since the allocation's most recent task start. To tolerate clock skew, it
// adds an interval measured on the client's clock to one measured on the server's.
int64_t min_uptime(const model::Allocation& alloc, int64_t now) {
    int64_t started = 0, last_event = 0;
    for (const auto& [name, task] : alloc.task_states()) {
        started = std::max(started, task.started_at());
        for (const auto& event : task.events()) last_event = std::max(last_event, event.time());
    }
    return std::max<int64_t>(0, last_event - started) + (now - alloc.modify_time());
}

int64_t settle_time(const model::TaskGroup& group) {
    return std::max(group.update().min_healthy_time(), kRestartReportNs);
}

// Returns whether an allocation that is serving now has yet to show that it stays up. If it fails after a
// restart, the template change need not be the cause.
bool is_unproven(const model::TaskGroup& group, const model::Allocation& alloc, int64_t now) {
    if (alloc.deployment_status().canary() && !alloc.deployment_status().healthy()) return true;
    return started_after_failure(alloc) && min_uptime(alloc, now) < settle_time(group);
}

// Returns whether a slow client may still report the restart that was granted at `granted`. Until it does,
// the allocation looks healthy without having recovered.
bool awaits_restart_report(const AllocRecord& record, int64_t granted, int64_t now) {
    constexpr int64_t kLateReportNs = kMinute;
    constexpr int64_t kProposalNs = 100 * kMillisecond;  // the grant itself modifies the allocation
    const int64_t age = now - granted;
    return age >= 0 && age < kLateReportNs && !record.brief.terminal() &&
           min_uptime(*record.alloc, now) + kProposalNs >= age;
}

// Older servers cannot store which allocations a template change has restarted.
bool records_restarts(const State& of) {
    return state::feature_level(of) >= 3;
}

std::string restart_group_key(const JobId& job, const std::string& group) {
    return pair_key(job_key(job.first, job.second), group);
}

}  // namespace

void RollingRestart::begin(const State& /*state*/) {
    term_.post([this] { resume(); });
}

void RollingRestart::resume() {
    const auto state = replica_.store.snapshot();
    state->jobs.each([&](std::string_view, const JobPtr& job) {
        if (std::none_of(job->task_groups().begin(), job->task_groups().end(), has_templates)) return;
        state->allocs.each_in(Allocs::ByJob, Jobs::key(*job), [&](const AllocPtr& record) {
            if (template_restart_time(*record) == 0) return;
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
    const auto job = state->job(id.first, id.second);
    const auto* group = job ? model::find_group(*job, name) : nullptr;
    if (!group) return;
    const int64_t now = replica_.runtime.unix_now();
    auto kept = unrecovered(*state, *job, *group, now);
    cmd::Command command;
    auto& transitions = *command.mutable_alloc_transition()->mutable_transitions();
    for (const auto& record : state->job_allocs(id.first, id.second)) {
        if (record->alloc.task_group() != name) continue;
        const std::string alloc_id(record->brief.id);
        const int64_t stored = template_restart_time(*record);
        if (stored != 0 && awaits_restart_report(*record, stored, now)) kept.emplace(alloc_id, stored);
        const int64_t since = kept.contains(alloc_id) ? kept.at(alloc_id) : 0;
        if (since != stored) transitions[alloc_id].set_template_restart_time(since);
    }
    if (!kept.empty() || !transitions.empty()) watch_group(id, name);
    if (!transitions.empty())
        term_.propose_quietly(std::move(command), "record a rolling restart's progress");
}

bool RollingRestart::is_down(const State& state, const model::TaskGroup& group,
                             const model::Allocation& alloc, int64_t now) const {
    // If the allocation was last modified before this leader took over, assume that it restarted at that
    // time. The modification may have been the previous leader granting a restart.
    const int64_t stable_for =
        std::min(min_uptime(alloc, now), now - std::min(alloc.modify_time(), term_.steady_since()));
    const auto settling = settling_.find(alloc.id());
    return (settling != settling_.end() && settling->second > replica_.runtime.mono_now()) ||
           stable_for < settle_time(group) || !is_serving(state, group, alloc);
}

RollingRestart::RestartTimes RollingRestart::unrecovered(const State& state, const model::Job& job,
                                                         const model::TaskGroup& group, int64_t now) const {
    const int64_t deadline = model::template_deadline(group), steady = std::min(now, term_.steady_since());
    RestartTimes restarts;
    for (const auto& [id, stored] : unfinished_restarts(state, job, group)) {
        // Restart the deadline if the stored time may come from a different clock.
        const int64_t since = stored > now || steady - stored >= deadline ? steady : stored;
        if (now - since < deadline && is_down(state, group, *state.alloc(id)->alloc, now))
            restarts[id] = since;
    }
    return restarts;
}

RollingRestart::Decision RollingRestart::decide(const State& state, const model::Job& job,
                                                const model::TaskGroup& group, const model::Allocation& alloc,
                                                int64_t now) const {
    // Restarting an allocation that is not serving costs no capacity, and may be what repairs it.
    if (alloc.client_status() != model::kAllocClientUnknown && !is_serving(state, group, alloc)) return {};
    auto holders = unrecovered(state, job, group, now);
    if (!records_restarts(state))
        for (const auto& peer : restart_peers(state, job, group))
            if (is_down(state, group, *peer->alloc, now)) holders.emplace(peer->alloc->id(), now);
    const auto own = holders.extract(alloc.id());
    const int64_t limit = group.update().max_parallel();
    if (limit > 0 && std::ssize(holders) >= limit) return {.held_by = holders.begin()->first};
    if (!records_restarts(state)) return {};
    // Further changes do not extend the deadline.
    if (own) return {.restart_time = own.mapped()};
    return {.restart_time = is_unproven(group, alloc, now) ? 0 : now};
}

void RollingRestart::take(const std::string& alloc_id, const Done& done) {
    std::unique_lock lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto record = state->alloc(alloc_id);
    if (!record) return done(make_error(Code::NotFound, "alloc not found"));
    const auto& alloc = *record->alloc;
    const JobId job_id(alloc.namespace_(), alloc.job_id());
    const auto group = restart_group_key(job_id, alloc.task_group());
    const auto job = state->job(alloc.namespace_(), alloc.job_id());
    const auto* spec = job ? model::find_group(*job, alloc.task_group()) : nullptr;
    const int64_t now = replica_.runtime.unix_now();
    std::erase_if(settling_, [&](const auto& turn) { return turn.second <= replica_.runtime.mono_now(); });
    Decision decision;
    if (const auto granting = granting_.find(group); granting != granting_.end())
        decision.held_by = granting->second;
    else if (spec)
        decision = decide(*state, *job, *spec, alloc, now);
    if (!decision.held_by.empty()) {
        cluster::TakeTurnResponse response;
        response.mutable_meta()->set_index(state->index);
        response.set_held_by(std::move(decision.held_by));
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
    const int64_t settle = spec ? settle_time(*spec) : 0;
    term_.propose(std::move(command), [this, group, alloc_id, settle, done](const Result<uint64_t>& index) {
        {
            const std::lock_guard again(mutex_);
            granting_.erase(group);
            if (index) settling_[alloc_id] = replica_.runtime.mono_now() + settle;
        }
        if (!index) return done(index.error());
        cluster::TakeTurnResponse response;
        response.mutable_meta()->set_index(*index);
        done(std::move(response));
    });
}

}  // namespace drover::server
