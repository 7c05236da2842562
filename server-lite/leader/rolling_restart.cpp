// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/rolling_restart.h"

#include "base/clock.h"
#include "model/status.h"

namespace drover::server {
namespace {

constexpr int64_t kRestartReportNs = 2 * kSecond;  // time for a client to report a granted restart

bool is_restarting(const model::TaskState& state) {
    for (int i = state.events_size() - 1; i >= 0; --i) {
        if (state.events(i).type() == "Restart Signaled") return true;
        if (state.events(i).type() == "Started") break;
    }
    return false;
}

bool tasks_healthy(const model::TaskGroup& group, const model::Allocation& alloc) {
    return std::all_of(group.tasks().begin(), group.tasks().end(), [&](const model::Task& task) {
        const auto& hook = task.lifecycle().hook();
        if (hook == model::kLifecyclePoststop) return true;
        const auto found = alloc.task_states().find(task.name());
        if (found == alloc.task_states().end()) return false;
        const auto& state = found->second;
        const bool ends = !hook.empty() && !task.lifecycle().sidecar();
        return state.state() == (ends ? "dead" : "running") && !state.failed() && !is_restarting(state);
    });
}

bool is_serving(const State& state, const model::TaskGroup& group, const model::Allocation& alloc) {
    if (alloc.client_status() != model::kAllocClientRunning || !tasks_healthy(group, alloc)) return false;
    if (group.update().health_check() != "checks") return true;
    return std::ranges::all_of(
        state.services.in(ServiceRegistrations::ByAlloc, alloc.id()), [](const ServicePtr& service) {
            return service->status().empty() || service->status() == model::kServicePassing;
        });
}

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

// Returns the group's live allocations, plus its failed allocations that still need a replacement.
std::vector<AllocPtr> restart_peers(const State& state, const model::Job& job,
                                    const model::TaskGroup& group) {
    auto peers = state.job_allocs(job.namespace_(), job.id());
    std::erase_if(peers, [&](const AllocPtr& record) {
        return record->brief.server_terminal || record->brief.client_status == model::kAllocClientComplete ||
               record->alloc->task_group() != group.name() || !record->alloc->next_allocation().empty();
    });
    const auto live = std::ranges::count_if(peers, [](const AllocPtr& record) {
        return !record->brief.client_terminal && !record->alloc->deployment_status().canary();
    });
    std::erase_if(peers, [&](const AllocPtr& record) {
        if (!record->brief.client_terminal) return false;
        if (!model::runs_on_every_node(job.type())) return live >= group.count();
        const auto node = state.node(record->alloc->node_id());
        return !node || !node_ready(*node);
    });
    return peers;
}

}  // namespace

void RollingRestart::begin(const State& /*state*/) {
    const std::lock_guard lock(mutex_);
    term_start_ = replica_.runtime.unix_now();
}

bool RollingRestart::is_down(const State& state, const model::TaskGroup& group,
                             const model::Allocation& alloc, int64_t now) const {
    // If the allocation was last modified before this leader took over, assume that it restarted at that
    // time. The modification may have been the previous leader granting a restart.
    const int64_t stable_for =
        std::min(min_uptime(alloc, now), now - std::min(alloc.modify_time(), term_start_));
    return settling_.contains(alloc.id()) || stable_for < settle_time(group) ||
           !is_serving(state, group, alloc);
}

std::string RollingRestart::blocker(const State& state, const model::Job& job, const model::TaskGroup& group,
                                    const model::Allocation& alloc, int64_t now) const {
    // Restarting an allocation that is not serving costs no capacity, and may be what repairs it.
    if (alloc.client_status() != model::kAllocClientUnknown && !is_serving(state, group, alloc)) return "";
    auto free = group.update().max_parallel();
    for (const auto& other : restart_peers(state, job, group))
        if (other->alloc->id() != alloc.id() && is_down(state, group, *other->alloc, now) && --free == 0)
            return other->alloc->id();
    return "";
}

void RollingRestart::take(const std::string& alloc_id, const Done& done) {
    std::unique_lock lock(mutex_);
    const auto state = replica_.store.snapshot();
    const auto record = state->alloc(alloc_id);
    if (!record) return done(make_error(Code::NotFound, "alloc not found"));
    const auto& alloc = *record->alloc;
    const auto group = pair_key(job_key(alloc.namespace_(), alloc.job_id()), alloc.task_group());
    const auto job = state->job(alloc.namespace_(), alloc.job_id());
    const auto* spec = job ? model::find_group(*job, alloc.task_group()) : nullptr;
    const int64_t now = replica_.runtime.unix_now();
    std::erase_if(settling_, [&](const auto& turn) { return turn.second <= now; });
    std::string blocked_by;
    if (const auto granting = granting_.find(group); granting != granting_.end())
        blocked_by = granting->second;
    else if (spec)
        blocked_by = blocker(*state, *job, *spec, alloc, now);
    if (!blocked_by.empty()) {
        cluster::TakeTurnResponse response;
        response.mutable_meta()->set_index(state->index);
        response.set_held_by(std::move(blocked_by));
        return done(std::move(response));
    }
    granting_[group] = alloc.id();
    lock.unlock();
    // Record the granted restart in the log as an empty desired transition. That updates the allocation's
    // modify time, from which a new leader infers that the allocation may have restarted.
    cmd::Command command;
    (*command.mutable_alloc_transition()->mutable_transitions())[alloc.id()];
    const int64_t settle = spec ? settle_time(*spec) : 0;
    term_.propose(std::move(command), [this, group, alloc_id, settle, done](const Result<uint64_t>& index) {
        {
            const std::lock_guard again(mutex_);
            granting_.erase(group);
            if (index) settling_[alloc_id] = replica_.runtime.unix_now() + settle;
        }
        if (!index) return done(index.error());
        cluster::TakeTurnResponse response;
        response.mutable_meta()->set_index(*index);
        done(std::move(response));
    });
}

}  // namespace drover::server
