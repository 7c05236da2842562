// SPDX-License-Identifier: Apache-2.0
#include "server-lite/telemetry/job_metrics.h"

#include "acl/permissions.h"
#include "ports/metrics.h"
#include "proto/agent/config.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {
namespace {

void write_job_summary(const State& state, const model::Job& job, cluster::MetricsResponse& out) {
    const auto summary = state.summary(job.namespace_(), job.id());
    if (!summary) return;
    ports::MetricLabels labels = {{"job", job.id()}, {"namespace", job.namespace_()}};
    if (!job.parent_id().empty()) {
        labels["parent_id"] = job.parent_id();
        for (const std::string kind : {"dispatch", "periodic"})
            if (const auto prefix = job.parent_id() + "/" + kind + "-"; job.id().starts_with(prefix))
                labels[kind + "_id"] = job.id().substr(prefix.size());
    }
    for (const auto& [group, count] : summary->summary()) {
        labels["task_group"] = group;
        ports::add_gauge(out, "nomad.job_summary.queued", labels, count.queued());
        ports::add_gauge(out, "nomad.job_summary.starting", labels, count.starting());
        ports::add_gauge(out, "nomad.job_summary.running", labels, count.running());
        ports::add_gauge(out, "nomad.job_summary.complete", labels, count.complete());
        ports::add_gauge(out, "nomad.job_summary.failed", labels, count.failed());
        ports::add_gauge(out, "nomad.job_summary.lost", labels, count.lost());
        ports::add_gauge(out, "nomad.job_summary.unknown", labels, count.unknown());
    }
}

// Visits the jobs of a namespace. A parent's dispatched jobs have adjacent keys, so `skip_dispatched` passes
// all of them in one step.
void visit_summarized_jobs(const State& state, const std::string& ns, bool skip_dispatched,
                           const std::function<void(const model::Job&)>& visit) {
    std::string end = ns + '\1';  // follows every job_key() of the namespace
    while (!end.empty()) {
        state.jobs.scan_back(std::exchange(end, {}), [&](std::string_view key, const JobPtr& job) {
            if (job->namespace_() != ns) return false;
            if (!skip_dispatched || !job->dispatched())
                visit(*job);
            else if (auto siblings = job_key(ns, job->parent_id() + "/dispatch-"); key.starts_with(siblings))
                end = std::move(siblings);
            return end.empty();
        });
    }
}

}  // namespace

void write_job_metrics(const State& state, const acl::Permissions& rights,
                       const agentconfig::Telemetry& config, cluster::MetricsResponse& out) {
    static const auto kRead = acl::RequiredCapability::parse("read-job").value();
    state.namespaces.each([&](std::string_view, const RowPtr<Namespaces>& ns) {
        if (!rights.may(kRead, ns->name())) return;
        visit_summarized_jobs(state, ns->name(), config.disable_dispatched_job_summary_metrics(),
                              [&](const model::Job& job) { write_job_summary(state, job, out); });
    });
    for (const std::string status : {"dead", "pending", "running"})
        ports::add_gauge(out, "nomad.job_status." + status, {}, state.jobs.count_in(Jobs::ByStatus, status));
}

}  // namespace drover::server
