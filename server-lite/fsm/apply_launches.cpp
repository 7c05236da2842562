// SPDX-License-Identifier: Apache-2.0
// Creates the children of periodic and parameterized jobs. The leader decides when a launch is due
// (leader/periodic_dispatcher.h); this file ensures that none happens twice.
#include "base/clock.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

void put_launch(StateWriter& w, const model::Job& job, int64_t at, const std::string& refusal = "") {
    auto launch = std::make_shared<cmd::PeriodicLaunch>();
    launch->set_namespace_(job.namespace_());
    launch->set_job_id(job.id());
    launch->set_at(at);
    launch->set_refusal(refusal);
    w.put<PeriodicLaunches>(std::move(launch));
}

void skip_launch(StateWriter& w, const cmd::PeriodicLaunch& last, int64_t at, const model::Job& unfinished) {
    auto launch = std::make_shared<cmd::PeriodicLaunch>(last);
    launch->set_at(at);
    launch->clear_refusal();
    if (has(w.state(), Feature::LaunchHistory)) {
        launch->set_skipped(last.skipped() + 1);
        launch->set_unfinished_run_id(unfinished.id());
    }
    w.put<PeriodicLaunches>(std::move(launch));
}

// Returns a child job ID that ends in the launch time, in Unix seconds. If a forced launch has taken that ID,
// uses the next free second.
std::string periodic_id(const State& state, const model::Job& parent, int64_t at) {
    for (int64_t second = at / kSecond;; ++second) {
        auto id = fmt::format("{}/periodic-{}", parent.id(), second);
        if (!state.job(parent.namespace_(), id)) return id;
    }
}

}  // namespace

JobPtr CommandRules::unfinished_child(const State& state, const model::Job& parent) const {
    const auto children = state.unfinished_children(parent.namespace_(), parent.id());
    if (!children.empty()) return children.front();
    JobPtr stopping;  // the latest child is dead as soon as its tasks are told to stop
    state.jobs.scan_back(job_key(parent.namespace_(), parent.id() + "/periodic-~"),
                         [&](std::string_view, const JobPtr& job) {
                             if (job->namespace_() == parent.namespace_() &&
                                 job->parent_id() == parent.id() && !has_ended(state, *job))
                                 stopping = job;
                             return false;
                         });
    return stopping;
}

void keep_schedule(StateWriter& w, const model::Job* existing, const model::Job& job) {
    if (!model::is_periodic_active(job)) return;
    const bool unchanged = existing && !existing->stop() && model::is_periodic_active(*existing) &&
                           existing->periodic().SerializeAsString() == job.periodic().SerializeAsString();
    if (!unchanged) put_launch(w, job, w.time());
}

Status periodic_begins(StateWriter& w, const cmd::PeriodicLaunch& launch) {
    const auto job = w.state().job(launch.namespace_(), launch.job_id());
    if (job && !w.state().periodic_launches.get(Jobs::key(*job))) put_launch(w, *job, launch.at());
    return {};
}

Status job_launch(StateWriter& w, cmd::JobLaunch& launch) {
    const auto& state = w.state();
    auto& child = *launch.mutable_child();
    const auto parent = state.job(child.namespace_(), child.parent_id());
    if (launch.has_last()) {
        const auto last = state.periodic_launches.get(job_key(child.namespace_(), child.parent_id()));
        const bool up_to_date = parent && !parent->stop() && last && last->at() == launch.last().at() &&
                                parent->job_modify_index() == launch.parent_modify_index();
        if (!up_to_date) return {};
        if (!launch.refusal().empty()) {
            put_launch(w, *parent, launch.child_at(), launch.refusal());
            return {};
        }
        if (const auto run = parent->periodic().prohibit_overlap()
                                 ? w.rules().unfinished_child(state, *parent)
                                 : nullptr) {
            skip_launch(w, *last, launch.child_at(), *run);
            return {};
        }
        put_launch(w, *parent, launch.child_at());
    }
    if (!parent || parent->stop())
        return make_error(Code::FailedPrecondition, "job \"{}\" has just been stopped", child.parent_id());
    const auto token =
        Jobs::token_key(child.namespace_(), child.parent_id(), child.dispatch_idempotency_token());
    if (const auto same = state.jobs.in(Jobs::ByIdempotencyToken, token); !same.empty())
        return make_error(Code::FailedPrecondition, "job \"{}\" already has this idempotency token",
                          same.front()->id());
    if (child.id().empty()) {
        child.set_id(periodic_id(state, *parent, launch.child_at()));
        child.set_name(child.id());
        launch.mutable_eval()->set_job_id(child.id());
    }
    cmd::JobUpsert upsert;
    *upsert.mutable_job() = std::move(child);
    if (launch.has_eval()) *upsert.mutable_eval() = std::move(*launch.mutable_eval());
    upsert.set_enforce_index(true);  // the child must not exist yet
    return job_upsert(w, upsert);
}

}  // namespace drover::server
