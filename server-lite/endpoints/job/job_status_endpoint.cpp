// SPDX-License-Identifier: Apache-2.0
// The JobStatuses service: lists jobs with their allocations and latest deployment.
#include "base/strings.h"
#include "model/status.h"
#include "proto/cluster/job_statuses.pb.h"
#include "server-lite/auth/run_owner.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/rpc/ordered_list.h"

namespace drover::server {
namespace {

using cluster::JobStatusRow;

void fill_status_row(const AllocRecord& record, JobStatusRow::Alloc& out) {
    const auto& alloc = *record.alloc;
    out.set_id(alloc.id());
    out.set_group(alloc.task_group());
    out.set_client_status(alloc.client_status());
    out.set_node_id(alloc.node_id());
    out.set_job_version(record.job->version());
    out.set_followup_eval_id(alloc.followup_eval_id());
    out.set_has_paused_task(std::ranges::any_of(
        alloc.task_states(), [](const auto& task) { return model::is_pause(task.second.paused()); }));
    const auto& health = alloc.deployment_status();
    out.mutable_deployment_status()->set_canary(health.canary());
    if (health.has_healthy()) out.mutable_deployment_status()->set_healthy(health.healthy());
}

void fill_status_row(const model::Deployment& deployment, JobStatusRow::Deployment& out) {
    out.set_id(deployment.id());
    out.set_is_active(model::deployment_active(deployment.status()));
    out.set_job_version(deployment.job_version());
    out.set_status(deployment.status());
    out.set_status_description(deployment.status_description());
    if (deployment.status() != model::kDeploymentRunning) return;
    out.set_all_auto_promote(!deployment.task_groups().empty());
    for (const auto& [name, group] : deployment.task_groups()) {
        if (group.desired_canaries() == 0) continue;
        if (!group.auto_promote()) out.set_all_auto_promote(false);
        if (!group.promoted()) out.set_requires_promotion(true);
    }
}

void fill_status_row(const State& state, const model::Job& job, JobStatusRow& out) {
    out.set_id(job.id());
    out.set_namespace_(job.namespace_());
    out.set_name(job.name());
    out.set_type(job.type());
    out.set_node_pool(job.node_pool());
    *out.mutable_datacenters() = job.datacenters();
    out.set_priority(job.priority());
    out.set_version(job.version());
    out.set_submit_time(job.submit_time());
    out.set_modify_index(job.modify_index());
    out.set_parent_id(job.parent_id());
    out.set_stop(job.stop());
    out.set_is_pack(job.meta().contains("pack.name"));
    out.set_status(job.status());
    for (const auto& group : job.task_groups())
        out.set_group_count_sum(out.group_count_sum() + group.count());
    if (model::is_periodic(job) || model::is_parameterized(job)) {
        auto& statuses = *out.mutable_child_statuses();
        // The response has an entry for each child. Unlike job_children(), this copies no shared pointers.
        state.jobs.scan_prefix(job_key(job.namespace_(), job.id() + "/"),
                               [&](std::string_view, const JobPtr& child) {
                                   if (child->parent_id() == job.id()) statuses.add_values(child->status());
                               });
        return;
    }
    for (const auto& record : state.job_allocs(job.namespace_(), job.id()))
        fill_status_row(*record, *out.add_allocs());
    if (const auto deployment = state.latest_deployment(job.namespace_(), job.id()))
        fill_status_row(*deployment, *out.mutable_latest_deployment());
}

// Visits the requested jobs, most recently modified first unless the query is reversed.
void each_by_change(const cluster::JobStatusesRequest& r, const State& state, const ListFilter& scope,
                    ListPosition from, const VisitPosition& visit) {
    const bool descending = !r.query().reverse();
    if (!r.jobs().empty()) {
        std::set<std::string> keys;
        for (const auto& one : r.jobs()) keys.insert(job_key(namespace_of(one), one.id()));
        std::vector<ListPosition> named;
        for (const auto& key : keys)
            if (const auto job = state.jobs.get(key)) named.push_back({job->modify_index(), key});
        return each_in_order(std::move(named), from, descending, visit);
    }
    const auto& index = state.jobs.index(Jobs::ByChange);
    const auto& ns = scope.requested_namespace();
    auto partitions = scope.all_namespaces() ? partitions_of(index) : std::vector{ns, ns + Jobs::kChildren};
    std::erase_if(partitions, [&](std::string_view partition) {
        if (!partition.ends_with(Jobs::kChildren)) return !scope.includes(partition);
        return !r.include_children() || !scope.includes(partition.substr(0, partition.size() - 1));
    });
    each_in_order(index, partitions, from, descending, visit);
}

Status list_job_statuses(const cluster::JobStatusesRequest& r, const State& state, const ListFilter& scope,
                         cluster::JobStatusesResponse& out) {
    static const Filter::View kViews[] = {{model::Job::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
    const auto& token = r.query().next_token();
    const size_t dot = token.find('.');
    const auto from = parse_uint(token.substr(0, dot));
    const auto skipped = parse_uint(dot == std::string::npos ? "0" : token.substr(dot + 1));
    if (!token.empty() && (!from || !skipped))
        return make_error(Code::InvalidArgument, "invalid next_token {:?}: expected a modify index", token);
    uint64_t index = 0, ties = 0;  // the job's modify index, and how many earlier jobs share it
    const auto start = from ? ListPosition{*from, {}} : ListPosition::first(!r.query().reverse());
    each_by_change(r, state, scope, start, [&](const ListPosition& at) {
        const auto job = state.jobs.get(at.key);
        if (!scope.includes(job->namespace_()) || !(r.include_children() || job->parent_id().empty()))
            return true;
        ties = std::exchange(index, job->modify_index()) == job->modify_index() ? ties + 1 : 0;
        if (from && index == *from && ties < *skipped) return true;
        const auto its_token = [&] {
            return ties == 0 ? std::to_string(index) : fmt::format("{}.{}", index, ties);
        };
        if (page.accepts([&](size_t) { return visible_job(state, scope.caller(), job); }, its_token))
            fill_status_row(state, *job, *out.add_jobs());
        return !page.full();
    });
    return page.status();
}

}  // namespace

void register_job_status_endpoints(Endpoints& e) {
    e.list<cluster::JobStatusesRequest, cluster::JobStatusesResponse>(
        "JobStatuses.List", {TableId::Jobs, TableId::Allocs, TableId::Deployments}, list_job_statuses);
}

}  // namespace drover::server
