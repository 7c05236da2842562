// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/periodic_dispatcher.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/clock_skew.h"
#include "model/next_launch.h"
#include "model/status.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

// Caps timer delays, because the wall clock can jump.
constexpr int64_t kLaunchTimerMaxNs = kMinute;

// Returns the time from which to compute the next launch. If the last launch lies in the future, the schedule
// resumes from `steady_since`, but does not repeat that launch.
int64_t schedule_origin(const model::Job& job, int64_t last, int64_t steady_since, int64_t now) {
    if (!model::is_in_future(last, now)) return last;
    return model::next_launch(job.periodic(), steady_since).value_or(last) == last ? last : steady_since;
}

}  // namespace

cmd::JobLaunch periodic_launch(Runtime& runtime, const model::Job& parent, int64_t at) {
    cmd::JobLaunch launch;
    auto& child = *launch.mutable_child();
    child = parent;
    child.clear_id();
    child.clear_periodic();
    child.set_dispatch_idempotency_token("");  // a dispatched parent's token must not deduplicate its runs
    child.set_parent_id(parent.id());
    *launch.mutable_eval() = new_eval(runtime, child, model::kTriggerPeriodicJob);
    launch.set_child_at(at);
    return launch;
}

void PeriodicDispatcher::begin(const State& /*state*/) {
    term_.post([this] {
        replica_.store.snapshot()->jobs.each([&](std::string_view, const JobPtr& job) {
            if (model::is_periodic(*job)) reconcile({job->namespace_(), job->id()});
        });
    });
}

void PeriodicDispatcher::changed(const Effects& effects) {
    for (const auto& id : effects.periodic_jobs) term_.post([this, id] { reconcile(id); });
}

void PeriodicDispatcher::wait(const JobId& id, int64_t time) {
    timers_[id] = term_.after(std::min(time, kLaunchTimerMaxNs), [this, id] { reconcile(id); });
}

void PeriodicDispatcher::reconcile(const JobId& id) {
    const std::lock_guard lock(mutex_);
    if (const auto timer = timers_.extract(id)) term_.cancel(timer.mapped());
    const auto state = replica_.store.snapshot();
    const auto job = state->job(id.first, id.second);
    if (!job || job->stop() || !model::is_periodic_active(*job) || model::is_parameterized(*job)) return;
    const int64_t now = replica_.runtime.unix_now();
    const auto last = state->periodic_launches.get(Jobs::key(*job));
    cmd::Command command;
    if (!last) {
        auto& begins = *command.mutable_periodic_begins();
        begins.set_namespace_(id.first);
        begins.set_job_id(id.second);
        begins.set_at(now);
    } else {
        const int64_t origin = schedule_origin(*job, last->at(), term_.steady_since(), now);
        const auto due = model::next_launch(job->periodic(), origin);
        if (!due)
            return log::error(
                "server", "a periodic job cannot be launched",
                {{"job", id.second}, {"namespace", id.first}, {"error", due.error().message()}});
        if (*due == 0) return wait(id, kLaunchTimerMaxNs);
        if (*due > now) return wait(id, *due - now);
        if (launch_waits_for_nodes(*state, *job, now)) return wait(id, kSecond);
        if (term_.clock_in_doubt()) return wait(id, kSecond);
        if (origin != last->at())
            log::warn("server", "correcting a periodic job's last launch, which is in the future",
                      {{"job", id.second}, {"namespace", id.first}, {"launch", format_rfc3339(last->at())}});
        const auto following = model::next_launch(job->periodic(), *due);
        const bool missed_several = following && *following != 0 && *following <= now;
        auto& launch = *command.mutable_job_launch();
        launch = periodic_launch(replica_.runtime, *job, missed_several ? now : *due);
        admission::add_default_time_limits(*state, *launch.mutable_child());
        *launch.mutable_last() = *last;
        launch.set_parent_modify_index(job->job_modify_index());
        auto admitted = admission::recheck_namespace(*state, *job);
        if (auto fits = replica_.check(command); !fits && fits.error().code() == Code::ResourceExhausted)
            admitted = std::move(fits);
        if (!admitted && has(*state, Feature::LaunchHistory)) launch.set_refusal(admitted.error().message());
    }
    term_.propose_with_retry(std::move(command), "launch a periodic job", [this, id] { reconcile(id); });
}

}  // namespace drover::server
