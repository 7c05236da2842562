// SPDX-License-Identifier: Apache-2.0
// The lists of the Job service.
#include "model/status.h"
#include "server-lite/auth/run_owner.h"
#include "server-lite/diagnosis/job_blockers.h"
#include "server-lite/diagnosis/job_diagnosis.h"
#include "server-lite/diagnosis/job_health.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/runs/alloc_failure.h"

namespace drover::server {
namespace {

using model::Job;

model::JobListStub stub_of(const State& state, const Job& job) {
    model::JobListStub stub;
    stub.set_id(job.id());
    stub.set_parent_id(job.parent_id());
    stub.set_name(job.name());
    stub.set_namespace_(job.namespace_());
    *stub.mutable_datacenters() = job.datacenters();
    stub.set_type(job.type());
    stub.set_priority(job.priority());
    stub.set_periodic(model::is_periodic(job));
    stub.set_parameterized_job(model::is_parameterized(job));
    stub.set_stop(job.stop());
    stub.set_status(job.status());
    stub.set_status_description(job.status_description());
    if (auto summary = state.summary(job.namespace_(), job.id())) *stub.mutable_job_summary() = *summary;
    stub.mutable_job_summary()->mutable_children();  // clients look into it
    stub.set_create_index(job.create_index());
    stub.set_modify_index(job.modify_index());
    stub.set_job_modify_index(job.job_modify_index());
    stub.set_submit_time(job.submit_time());
    *stub.mutable_meta() = job.meta();
    stub.set_node_pool(job.node_pool());
    if (job.has_multiregion()) *stub.mutable_multiregion() = job.multiregion();
    return stub;
}

Status job_list(const cluster::ListRequest& request, const State& state, const ListFilter& scope,
                cluster::JobListResponse& response) {
    static const Filter::View kViews[] = {{Job::descriptor(), ""}, {model::JobListStub::descriptor(), ""}};
    const auto& query = request.query();
    DROVER_TRY(auto page, Page::of(query, kViews, *response.mutable_meta()));
    const size_t dot = query.next_token().find('.');  // "<namespace>.<id>"
    const auto next = dot == std::string::npos
                          ? query.next_token()
                          : job_key(query.next_token().substr(0, dot), query.next_token().substr(dot + 1));
    auto add = [&](std::string_view, const JobPtr& job) {
        // In a list of all namespaces.
        if (!job->id().starts_with(query.prefix()) || !scope.includes(job->namespace_())) return true;
        auto seen = [&](size_t view) -> std::shared_ptr<const google::protobuf::Message> {
            if (view == 0) return visible_job(state, scope.caller(), job);
            return std::make_shared<model::JobListStub>(stub_of(state, *job));
        };
        if (page.accepts(seen, [&] { return fmt::format("{}.{}", job->namespace_(), job->id()); }))
            *response.add_jobs() = stub_of(state, *job);
        return !page.full();
    };
    each_by_key(state.jobs,
                scope.all_namespaces() ? "" : job_key(scope.requested_namespace(), query.prefix()), next,
                query.reverse(), add);
    return page.status();
}

Status job_list_with_health(const cluster::ListRequest& request, const State& state, const ListFilter& scope,
                            int64_t now, cluster::JobListResponse& response) {
    DROVER_CHECK(job_list(request, state, scope, response));
    const auto read_job = acl::RequiredCapability::parse("read-job");
    size_t forecasts = forecasts_per_report(state);
    TrackedTime time(now);
    for (auto& stub : *response.mutable_jobs()) {
        const auto job = state.job(stub.namespace_(), stub.id());
        auto& health = *stub.mutable_health();
        health = job_health(state, *job);
        if (!read_job || !scope.caller().rights.may(*read_job, stub.namespace_())) continue;
        for (const auto& blocker : job_blockers(state, job, health, time, forecasts)) {
            if (blocker.cause == JobBlocker::Cause::Wait) {
                auto& wait = *health.add_waits();
                wait.set_kind(blocker.kind);
                wait.set_description(summary_line(blocker.description));
                wait.set_time(blocker.time);
                wait.set_alloc_id(blocker.alloc_id);
                continue;
            }
            health.set_description(blocker.description);
            health.set_alloc_id(blocker.alloc_id);
            health.set_task(blocker.task);
        }
    }
    return {};
}

}  // namespace

void register_job_list_endpoints(Endpoints& e) {
    using cluster::JobListResponse;
    using cluster::ListRequest;
    auto& replica = e.replica();
    e.list<ListRequest, JobListResponse>("Job.List", {TableId::Jobs, TableId::Summaries}, job_list);
    e.list<ListRequest, JobListResponse>(
        "Job.ListWithHealth",
        {TableId::Jobs, TableId::Summaries, TableId::Allocs, TableId::Evals, TableId::Deployments,
         TableId::ServiceRegistrations},
        [&replica](const ListRequest& r, const State& s, const ListFilter& scope, JobListResponse& out) {
            return job_list_with_health(r, s, scope, replica.runtime.unix_now(), out);
        });
}

}  // namespace drover::server
