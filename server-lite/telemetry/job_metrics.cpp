// SPDX-License-Identifier: Apache-2.0
#include "server-lite/telemetry/job_metrics.h"

#include "acl/permissions.h"
#include "ports/metrics.h"
#include "proto/agent/config.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {
namespace {

// The number of dispatched jobs of each parent that have summary metrics.
constexpr size_t kDispatchedSummariesMax = 100;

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

// Visits the jobs of a namespace, but only the last `dispatched_max` dispatched jobs of each parent. Those
// have adjacent keys that end in their dispatch time, so a backward scan meets the newest first and can skip
// the rest.
void visit_summarized_jobs(const State& state, const std::string& ns, size_t dispatched_max,
                           const std::function<void(const model::Job&)>& visit) {
    std::string end = ns + '\1';  // follows every job_key() of the namespace
    while (!end.empty()) {
        std::string siblings;  // the key prefix of the current parent's dispatched jobs
        size_t visited = 0;
        state.jobs.scan_back(std::exchange(end, {}), [&](std::string_view key, const JobPtr& job) {
            if (job->namespace_() != ns) return false;
            const auto prefix = job_key(ns, job->parent_id() + "/dispatch-");
            if (job->dispatched() && key.starts_with(prefix)) {
                if (std::exchange(siblings, prefix) != prefix) visited = 0;
                if (visited++ == dispatched_max) {
                    end = prefix;
                    return false;
                }
            }
            visit(*job);
            return true;
        });
    }
}

}  // namespace

void write_job_metrics(const State& state, const acl::Permissions& rights,
                       const agentconfig::Telemetry& config, cluster::MetricsResponse& out) {
    static const auto kRead = acl::RequiredCapability::parse("read-job").value();
    const size_t dispatched_max =
        config.disable_dispatched_job_summary_metrics() ? 0 : kDispatchedSummariesMax;
    state.namespaces.each([&](std::string_view, const RowPtr<Namespaces>& ns) {
        if (!rights.may(kRead, ns->name())) return;
        visit_summarized_jobs(state, ns->name(), dispatched_max,
                              [&](const model::Job& job) { write_job_summary(state, job, out); });
    });
    for (const std::string status : {"dead", "pending", "running"})
        ports::add_gauge(out, "nomad.job_status." + status, {}, state.jobs.count_in(Jobs::ByStatus, status));
}

}  // namespace drover::server
