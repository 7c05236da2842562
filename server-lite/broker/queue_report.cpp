// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/queue_report.h"

#include <unordered_set>

#include "model/dependencies.h"
#include "model/status.h"
#include "server-lite/broker/fair_share.h"
#include "server-lite/diagnosis/job_blockers.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/forecast.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"
#include "server-lite/scheduler/reconcile/array.h"
#include "server-lite/state/accounting.h"

namespace drover::server {
namespace {

constexpr int kReportedJobsMax = 10'000;

model::QueuedJob queued_job(const model::Job& job, std::string reason, std::string description) {
    model::QueuedJob out;
    out.set_namespace_(job.namespace_());
    out.set_job_id(job.id());
    out.set_type(job.type());
    out.set_priority(job.priority());
    out.set_time_limit(time_limit_of(job));
    out.set_submitter(job.submitter());
    out.set_waiting_since(job.submit_time());
    out.set_reason(std::move(reason));
    out.set_description(std::move(description));
    return out;
}

class QueueReport {
 public:
    QueueReport(const StatePtr& state, const QueueFilter& filter, int64_t now)
        : state_(state), filter_(filter), now_(now), forecasts_left_(forecasts_per_report(*state)) {}

    cluster::QueueStatus run(const std::vector<QueueEntry>& entries) {
        out_.set_order(uses_fair_share(*state_) ? "fair-share" : "fifo");
        // Jobs behind the last listed one need no forecast.
        auto to_list = std::ranges::count_if(entries, [&](const auto& entry) {
            return lists(entry.eval->namespace_(), entry.eval->job_id());
        });
        for (const auto& entry : entries) {
            if (to_list == 0) forecasts_left_ = 0;
            to_list -= lists(entry.eval->namespace_(), entry.eval->job_id());
            if (const auto job = state_->job(entry.eval->namespace_(), entry.eval->job_id()))
                add_blocked(*job, entry);
        }
        add_held();
        std::stable_partition(out_.mutable_jobs()->pointer_begin(), out_.mutable_jobs()->pointer_end(),
                              [](const auto* job) { return job->position() > 0; });
        add_shares();
        return std::move(out_);
    }

 private:
    bool lists(const std::string& ns) const {
        return (filter_.ns == "*" || filter_.ns == ns) && filter_.readable(ns);
    }
    bool lists(const std::string& ns, const std::string& job_id) const {
        return (filter_.job_id.empty() || filter_.job_id == job_id) && lists(ns);
    }

    void add(model::QueuedJob job) {
        if (waiting_[job.namespace_()].insert(job.job_id()).second &&
            has_row(job.namespace_(), job.job_id(), job.reason()))
            *out_.add_jobs() = std::move(job);
    }

    bool has_row(const std::string& ns, const std::string& job_id, const std::string& reason) const {
        return out_.jobs_size() < kReportedJobsMax && reason != filter_.omit_reason && lists(ns, job_id);
    }

    // Adds waiting allocations of a group, which may be null, to the row.
    void count(model::QueuedJob& row, const model::Job& job, const model::TaskGroup* group,
               int64_t allocations) const {
        row.set_allocations(row.allocations() + allocations);
        if (group && allocations > 0 && lists(job.namespace_(), job.id()))
            row.set_gpus(row.gpus() +
                         static_cast<double>(allocations) * accelerators_needed(*state_, job, *group));
    }

    model::Forecast forecast_for(const model::Job& job, const QueueEntry& entry) {
        if (entry.forecast) return *entry.forecast;
        const bool requested = !filter_.job_id.empty() && lists(job.namespace_(), job.id());
        if (!requested) {
            if (forecasts_left_ == 0) return quota_forecast(*entry.eval);
            --forecasts_left_;
        }
        ahead_.set_waiting_since(entry.since);
        ahead_.set_covered_since(entry.covered_since);
        return make_forecast({.state = state_, .eval = entry.eval, .now = now_, .queue = &ahead_}, job,
                             *entry.eval);
    }

    void add_blocked(const model::Job& job, const QueueEntry& entry) {
        const auto forecast = forecast_for(job, entry);
        const auto reason = queue_blocker(*entry.eval, forecast);
        const bool has_position = reason.kind != "never-fits" && filter_.readable(job.namespace_());
        if (has_position) out_.set_length(out_.length() + 1);
        blocked_.insert(&job);
        const bool predicts = filter_.omit_reason != "capacity" || entry.reserves();
        if (!predicts && reason.kind == filter_.omit_reason)
            return static_cast<void>(waiting_[job.namespace_()].insert(job.id()));
        auto row = queued_job(job, reason.kind, reason.description);
        if (has_position) row.set_position(out_.length());
        row.set_waiting_since(entry.since);
        row.set_aged(entry.age_level > 0);
        row.set_covered(lists(job.namespace_(), job.id()) && is_covered(*state_, job, *entry.eval));
        for (const auto& [group, metric] : entry.eval->failed_tg_allocs())
            count(row, job, model::find_group(job, group), metric.coalesced_failures() + 1);
        const std::pair lane(job.namespace_(), job.node_pool());
        if (predicts && forecast.outcome() == model::Forecast::FITS && uses_fair_share(*state_)) {
            // A forecast does not know when a node that the job avoids opens again.
            if (!forecast.estimated() && !unpredictable_.contains(lane) && row.reason() != "failed-node")
                row.set_expected_start(std::max(now_, forecast.start()));
            if (entry.reserves()) row.set_reserved_nodes(std::ssize(reserved_nodes(forecast)));
            *ahead_.add_reservations() = forecast;
        }
        const bool competes = forecast.outcome() == model::Forecast::FITS ||
                              (forecast.outcome() == model::Forecast::UNKNOWN && row.reason() == "capacity");
        if (competes && row.allocations() > forecast.placements_size()) unpredictable_.insert(lane);
        add(std::move(row));
    }

    // Adds the jobs that do not request capacity yet. A job is listed with the first reason that applies.
    void add_held() {
        std::vector<JobPtr> others, partly_held;
        state_->jobs.each([&](std::string_view, const JobPtr& job) {
            if (!blocked_.contains(job.get())) others.push_back(job);
        });
        for (const auto& job : others) {
            if (job->type() != model::kJobTypeBatch || job->stop() || job->status() == model::kJobStatusDead)
                continue;
            const auto summary = state_->summary(job->namespace_(), job->id());
            if (!summary || !summary->has_controls()) continue;
            if (summary->controls().held())
                add_user_hold(*job);
            else
                partly_held.push_back(job);
        }
        for (const auto& job : jobs_awaiting_dependencies(*state_)) {
            auto row = queued_job(*job, "dependency", dependency_hold(*state_, *job));
            for (const auto& group : job->task_groups()) count(row, *job, &group, group.count());
            add(std::move(row));
        }
        for (const auto& job : others) {
            if (!lists(job->namespace_(), job->id()) || held_by_array_limit(*state_, *job) == 0) continue;
            auto row =
                queued_job(*job, "array-limit", "it runs as many allocations as max_concurrent allows");
            for (const auto& group : job->task_groups())
                count(row, *job, &group, held_by_array_limit(*state_, *job, group));
            add(std::move(row));
        }
        for (const auto& job : partly_held) add_user_hold(*job);
        for (const auto& job : others) add_delay(*job);
    }

    // Lists a batch job that waits for its start time, for paired indexes, for the end of a reschedule delay,
    // or until its gang gives up a silent node.
    void add_delay(const model::Job& job) {
        if (job.type() != model::kJobTypeBatch || job.stop() || job.status() == model::kJobStatusDead ||
            !lists(job.namespace_(), job.id()))
            return;
        if (awaits_start_time(*state_, job, now_)) {
            auto row = queued_job(job, "delay", "it may not start before " + job.start_after());
            for (const auto& group : job.task_groups()) count(row, job, &group, group.count());
            return add(std::move(row));
        }
        if (const int64_t paired =
                model::indexes_awaiting_counterparts(state_->summary(job.namespace_(), job.id()).get());
            paired > 0) {
            auto row = queued_job(job, "dependency", "its indexes wait for those of another array");
            count(row, job, &job.task_groups(0), paired);
            return add(std::move(row));
        }
        int64_t until = INT64_MAX;
        for (const auto& eval : state_->job_evals(job.namespace_(), job.id()))
            if (eval->status() == model::kEvalStatusPending && eval->wait_until() > now_)
                until = std::min(until, eval->wait_until());
        if (until == INT64_MAX) return;
        auto row = queued_job(job, "delay", "it runs again at " + format_rfc3339(until / kSecond * kSecond));
        for (const auto& record : state_->job_allocs(job.namespace_(), job.id())) {
            if (!record->brief.terminal()) return;
            const auto& alloc = *record->alloc;
            const bool is_waiting = !alloc.followup_eval_id().empty() || alloc.has_gang();
            if (is_waiting && alloc.next_allocation().empty())
                count(row, job, model::find_group(job, alloc.task_group()), 1);
        }
        if (row.allocations() > 0) add(std::move(row));
    }

    void add_user_hold(const model::Job& job) {
        const auto summary = state_->summary(job.namespace_(), job.id());
        const auto& controls = summary->controls();
        auto row = queued_job(job, "held", "it is waiting for `drover job release`");
        for (const auto& group : job.task_groups()) {
            const auto found = controls.groups().find(group.name());
            const auto& indexes = found == controls.groups().end()
                                      ? model::RunControls::Indexes::default_instance()
                                      : found->second;
            int64_t left = group.count() - indexes.cancelled_size();
            if (const auto counts = summary->summary().find(group.name()); counts != summary->summary().end())
                left -= counts->second.starting() + counts->second.running() + counts->second.complete();
            count(row, job, &group, controls.held() ? std::max<int64_t>(0, left) : indexes.held_size());
        }
        // The counts include earlier attempts, so they can hide an index that waits to run again.
        if (row.allocations() > 0 || (controls.held() && job.status() == model::kJobStatusPending))
            add(std::move(row));
    }

    void add_shares() {
        double weights = 0, usages = 0;
        state_->namespaces.each([&](std::string_view, const auto& ns) {
            const double usage = recent_usage(*state_, ns->name(), now_);
            const double weight = fair_share_weight(*state_, ns->name());
            const auto waiting = std::ssize(waiting_[ns->name()]);
            if (usage <= 0 && waiting == 0) return;
            weights += weight;
            usages += usage;
            if (!lists(ns->name())) return;
            auto& share = *out_.add_namespaces();
            share.set_namespace_(ns->name());
            share.set_weight(weight);
            share.set_usage(usage);
            share.set_waiting(waiting);
        });
        for (auto& share : *out_.mutable_namespaces()) {
            share.set_target(share.weight() / weights);
            if (usages > 0) share.set_usage(share.usage() / usages);
        }
    }

    const StatePtr& state_;
    const QueueFilter& filter_;
    const int64_t now_;
    size_t forecasts_left_;
    model::QueueContext ahead_;  // the forecasts so far
    // The namespaces and pools in which an earlier job has allocations that no forecast covers.
    std::set<std::pair<std::string, std::string>> unpredictable_;
    std::map<std::string, std::unordered_set<std::string>> waiting_;  // job IDs by namespace
    std::unordered_set<const model::Job*> blocked_;
    cluster::QueueStatus out_;
};

}  // namespace

cluster::QueueStatus report_queue(const StatePtr& state, const std::vector<QueueEntry>& entries,
                                  const QueueFilter& filter, int64_t now) {
    return QueueReport(state, filter, now).run(entries);
}

}  // namespace drover::server
