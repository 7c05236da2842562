// SPDX-License-Identifier: Apache-2.0
// The ClusterHealth service: problems, utilization and plugin versions, filtered by the caller's ACL token.
#include "base/clock.h"
#include "model/status.h"
#include "ports/metrics.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/health/idle_gpus.h"
#include "server-lite/endpoints/health/isolation_problems.h"
#include "server-lite/endpoints/health/job_problem_index.h"
#include "server-lite/endpoints/health/plugin_versions.h"
#include "server-lite/endpoints/health/problem_metrics.h"
#include "server-lite/endpoints/health/problems.h"
#include "server-lite/endpoints/health/server_reporter.h"
#include "server-lite/endpoints/health/utilization.h"
#include "server-lite/leader/leader.h"

namespace drover::server {
namespace {

// Shares one scan of the changed jobs among all callers. While the state keeps changing, a scan is reused for
// ten times as long as it took, so scans use less than a tenth of a core however many dashboards are open.
class JobProblemCache {
 public:
    std::shared_ptr<const JobProblems> get(const Replica& replica, int64_t extra_reuse_ns = 0) {
        constexpr int64_t kReuseFactor = 10;
        constexpr int64_t kUnchangedReuseNs = 5 * kSecond;  // a wait becomes a problem as time passes
        const std::lock_guard lock(mutex_);
        const auto state = replica.store.snapshot();
        const auto began = replica.runtime.mono_now();
        if (problems_ &&
            began < reuse_until_ + extra_reuse_ns + (state->index == index_ ? kUnchangedReuseNs : 0))
            return problems_;
        problems_ = jobs_.update(replica.store.take_changed_jobs(), replica.runtime.unix_now());
        index_ = state->index;
        const auto ended = replica.runtime.mono_now();
        reuse_until_ = ended + kReuseFactor * (ended - began);
        return problems_;
    }

 private:
    std::mutex mutex_;
    JobProblemIndex jobs_;
    std::shared_ptr<const JobProblems> problems_;
    uint64_t index_ = 0;
    int64_t reuse_until_ = 0;
};

class HealthService {
 public:
    HealthService(Endpoints& endpoints, ServerReporter& reporter, DutyRef<Leader> leader)
        : endpoints_(endpoints),
          replica_(endpoints.replica()),
          reporter_(reporter),
          leader_(std::move(leader)) {}

    Result<cluster::ProblemsResponse> problems(const cluster::ListRequest& request) {
        DROVER_TRY(const auto scope, endpoints_.list_filter(request.query(), "read-job"));
        const bool jobs = scope.permitted(), nodes = may(scope, "node:read"),
                   servers = may(scope, "operator:read");
        if (!jobs && !nodes && !servers) return permission_denied();
        const auto leader = leader_();
        if (!leader) return no_leader_error();
        cluster::ProblemsResponse response;
        auto& list = *response.mutable_list() =
            find_problems(*leader, scope.caller().rights, jobs ? cache_.get(replica_) : nullptr,
                          [&](const std::string& ns) { return scope.includes(ns); });
        if (!jobs) list.add_unchecked("jobs");
        if (!nodes) list.add_unchecked("nodes");
        if (!servers) list.add_unchecked("servers");
        return response;
    }

    void write_metrics(const acl::Permissions& rights, cluster::MetricsResponse& out) {
        constexpr int64_t kReuseNs = 10 * kSecond;  // exporters ask every second
        const auto leader = leader_();
        if (!leader) return;
        const auto read_job = acl::RequiredCapability::parse("read-job").value();
        const auto list = find_problems(*leader, rights, cache_.get(replica_, kReuseNs),
                                        [&](const std::string& ns) { return rights.may(read_job, ns); });
        std::map<ports::MetricLabels, int64_t> counts;
        for (const auto& one : list.problems())
            ++counts[{{"kind", one.kind()},
                      {"severity", one.severity()},
                      {"namespace", one.namespace_()},
                      {"subject", one.subject()}}];
        for (const auto& [labels, count] : counts) ports::add_gauge(out, "nomad.problems", labels, count);
    }

    Result<cluster::UtilizationResponse> utilization(const cluster::UtilizationRequest& request) const {
        DROVER_TRY(const auto scope, endpoints_.list_filter(request.query(), "read-job"));
        const bool nodes = may(scope, "node:read");
        if (!nodes && !scope.permitted()) return permission_denied();
        const auto leader = leader_();
        if (!leader) return no_leader_error();
        const auto state = replica_.store.snapshot();
        const auto reports = leader->heartbeats.reports();
        const Heartbeats::Received none{};
        cluster::UtilizationResponse response;
        auto& out = *response.mutable_utilization();
        state->nodes.scan_prefix(request.node_id(), [&](std::string_view, const NodePtr& node) {
            if (node->status() != model::kNodeStatusReady) return;
            const auto found = reports.find(node->id());
            const auto& received = found == reports.end() ? none : *found->second;
            if (nodes && received.report.memory_mb() > 0)
                *out.add_nodes() = node_utilization(node->id(), received.report);
            if (request.gpus()) add_visible(gpu_utilization(*state, *node, received), scope, nodes, out);
        });
        return response;
    }

    Result<cluster::PluginVersionsResponse> plugin_versions(const cluster::ListRequest& request) const {
        DROVER_TRY(const auto scope, endpoints_.list_filter(request.query(), "read-job"));
        // As in Node.List, this covers all node pools: their rules protect a pool's settings, not its nodes.
        if (!may(scope, "node:read")) return permission_denied();
        const auto state = replica_.store.snapshot();
        std::vector<const model::Node*> nodes;
        state->nodes.scan_prefix("",
                                 [&](std::string_view, const NodePtr& node) { nodes.push_back(node.get()); });
        return group_plugin_versions(std::move(nodes));
    }

 private:
    static bool may(const acl::Permissions& rights, std::string_view capability) {
        const auto required = acl::RequiredCapability::parse(capability);
        return required && rights.may(*required);
    }
    static bool may(const ListFilter& scope, std::string_view capability) {
        return may(scope.caller().rights, capability);
    }

    cluster::ProblemList find_problems(const Leader& leader, const acl::Permissions& rights,
                                       const std::shared_ptr<const JobProblems>& of_jobs,
                                       const std::function<bool(const std::string&)>& includes) {
        const bool nodes = may(rights, "node:read"), servers = may(rights, "operator:read");
        const auto state = replica_.store.snapshot();
        const auto now = replica_.runtime.unix_now();
        const auto may_read = [&, read_job = acl::RequiredCapability::parse("read-job").value()](auto ns) {
            return rights.may(read_job, ns);
        };
        auto of_nodes =
            nodes ? find_node_problems(*state, leader.heartbeats.reports(), now, may_read) : ProblemVector();
        if (nodes) add_silent_nodes(*state, leader.heartbeats, of_nodes);
        if (nodes) add_wanted_idle_gpus(*state, leader, may_read, of_nodes);
        auto of_region = find_region_problems(*state, replica_.region);
        // Only a management token can set a level. Without ACLs, anyone could change it back.
        if (endpoints_.resolver().enabled() && rights.management())
            std::ranges::move(find_unisolated_teams(*state), std::back_inserter(of_region));
        auto of_servers = servers ? server_problems(leader.health, now) : ProblemVector();
        if (servers)
            add_membership_problems(*state, replica_.region, replica_.log().peers(),
                                    leader.federation.errors(), of_servers);

        std::vector<const cluster::Problem*> visible;
        const auto add = [&](const ProblemVector& found) {
            for (const auto& problem : found)
                if (problem.job_id().empty() || includes(problem.namespace_())) visible.push_back(&problem);
        };
        for (const auto* found : {&of_region, &of_servers, &of_nodes}) add(*found);
        if (of_jobs)
            for (const auto& found : *of_jobs) add(*found);
        cluster::ProblemList list;
        rank_problems(visible, list);
        return list;
    }

    static void add_wanted_idle_gpus(const State& state, const Leader& leader,
                                     const std::function<bool(std::string_view)>& may_read,
                                     ProblemVector& out) {
        ProblemVector idle;
        for (const auto& [id, received] : leader.heartbeats.reports())
            if (const auto node = state.node(id)) add_idle_gpus(state, *node, *received, may_read, idle);
        if (idle.empty()) return;  // the queue may be long
        const auto pools = pools_short_of_gpus(state, leader.evaluations.batch.entries(state));
        for (auto& problem : idle)
            if (pools.contains(state.node(problem.node_id())->node_pool()) ||
                pools.contains(std::string(model::kNodePoolAll)))
                out.push_back(std::move(problem));
    }

    static void add_visible(std::vector<cluster::GPUUtilization> gpus, const ListFilter& scope,
                            bool reads_nodes, cluster::ClusterUtilization& out) {
        const auto hidden = [&](const auto& holder) {
            return !scope.permitted() || !scope.includes(holder.namespace_());
        };
        for (auto& gpu : gpus) {
            auto& holders = *gpu.mutable_holders();
            holders.erase(std::remove_if(holders.begin(), holders.end(), hidden), holders.end());
            if (reads_nodes || !holders.empty()) *out.add_gpus() = std::move(gpu);
        }
    }

    ProblemVector server_problems(const HealthMonitor& monitor, int64_t now) {
        const auto health = monitor.report();
        auto reports = monitor.server_reports();
        reports[health.leader()] = reporter_.report();
        auto problems = find_server_problems(health, reports, now);
        add_memory_problem(monitor.fullest_server(), monitor.recent_memory_refusal(), problems);
        return problems;
    }

    Endpoints& endpoints_;
    const Replica& replica_;
    ServerReporter& reporter_;
    const DutyRef<Leader> leader_;
    JobProblemCache cache_;
};

}  // namespace

ProblemMetrics register_health_endpoints(Endpoints& e, ServerReporter& reporter,
                                         const DutyRef<Leader>& current_leader) {
    auto& service = e.own<HealthService>(e, reporter, current_leader);
    e.handle<cluster::ListRequest, cluster::ProblemsResponse>(
        {"ClusterHealth.Problems", RunOn::ReadPool},
        [&service](auto request, auto done) { done(service.problems(*request)); });
    e.handle<cluster::UtilizationRequest, cluster::UtilizationResponse>(
        {"ClusterHealth.Utilization", RunOn::ReadPool},
        [&service](auto request, auto done) { done(service.utilization(*request)); });
    e.handle<cluster::ListRequest, cluster::PluginVersionsResponse>(
        {"ClusterHealth.PluginVersions", RunOn::ReadPool},
        [&service](auto request, auto done) { done(service.plugin_versions(*request)); });
    return [&service](const auto& rights, auto& out) { service.write_metrics(rights, out); };
}

}  // namespace drover::server
