// SPDX-License-Identifier: Apache-2.0
#include "migrate/snapshot/job_starts.h"

#include "model/status.h"
#include "server-lite/scheduler/place/feasible.h"

namespace drover::migrate {
namespace {

using ClientIndexes = std::set<size_t>;

// Returns the configurations that agree best with the node. Each stands for a kind of client.
ClientIndexes configs_for(const model::Node& node, const std::vector<ClientSetup>& clients) {
    std::map<std::pair<bool, int>, ClientIndexes> ranked;
    for (size_t at = 0; at < clients.size(); ++at) {
        const auto& config = clients[at].config;
        const auto& client = config.client();
        int differences = (config.datacenter() != node.datacenter()) +
                          (client.node_class() != node.node_class()) +
                          ((client.node_pool().empty() ? "default" : client.node_pool()) != node.node_pool());
        for (const auto& [key, value] : client.meta())
            differences += !node.meta().contains(key) || node.meta().at(key) != value;
        ranked[{config.name() != node.name(), differences}].insert(at);
    }
    return ranked.begin()->second;
}

// Returns an allocation that has been granted all that the group requests.
std::shared_ptr<const model::Allocation> sample_alloc(const model::Job& job, const model::TaskGroup& group) {
    constexpr int kSamplePort = 20'000;
    auto alloc = std::make_shared<model::Allocation>();
    *alloc->mutable_job() = job;
    alloc->set_id("00000000-0000-0000-0000-000000000000");
    alloc->set_namespace_(job.namespace_());
    alloc->set_job_id(job.id());
    alloc->set_task_group(group.name());
    alloc->set_name(fmt::format("{}.{}[0]", job.id(), group.name()));
    auto& resources = *alloc->mutable_allocated_resources();
    for (const auto& task : group.tasks()) {
        auto& granted = (*resources.mutable_tasks())[task.name()];
        granted.mutable_cpu()->set_cpu_shares(task.resources().cpu());
        granted.mutable_memory()->set_memory_mb(task.resources().memory_mb());
        *granted.mutable_networks() = task.resources().networks();
    }
    for (const auto& network : group.networks())
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports) {
                auto& granted = *resources.mutable_shared()->add_ports();
                granted.set_label(port.label());
                granted.set_host_ip("127.0.0.1");
                granted.set_value(kSamplePort);
            }
    for (const auto& [block, request] : group.volumes()) (*alloc->mutable_volumes())[block].set_path("/");
    return alloc;
}

class JobStarts {
 public:
    JobStarts(const server::State& state, const std::vector<ClientSetup>& clients) : clients_(clients) {
        state.nodes.each([&](std::string_view, const server::NodePtr& node) {
            configs_[node] = configs_for(*node, clients);
        });
        state.allocs.each([&](std::string_view, const server::AllocPtr& record) {
            const auto* group = model::find_group(*record->job, record->alloc.task_group());
            if (const auto node = state.node(record->brief.node_id);
                node && group && !record->brief.terminal())
                add(*record->job, *group, node, configs_.at(node));
        });
        state.jobs.each([&](std::string_view, const server::JobPtr& job) {
            if (job->status() == model::kJobStatusDead) return;
            for (const auto& group : job->task_groups())
                if (!seen_.contains(key_of(*job, group))) add_unplaced(state, *job, group);
        });
    }

    Status check(Report& report) {
        for (size_t at = 0; at < clients_.size(); ++at) DROVER_CHECK(check_under(at, report));
        for (auto& one : cases_)
            (one.refusals.size() == one.clients.size() ? report.risks : report.notes)
                .insert(one.refusals.begin(), one.refusals.end());
        return {};
    }

 private:
    struct Case {
        TaskToStart task;
        ClientIndexes clients;
        std::vector<std::string> refusals = {};
    };
    using GroupKey = std::tuple<std::string, std::string, uint64_t, std::string>;

    static GroupKey key_of(const model::Job& job, const model::TaskGroup& group) {
        return {job.namespace_(), job.id(), job.version(), group.name()};
    }

    void add(const model::Job& job, const model::TaskGroup& group, const server::NodePtr& node,
             const ClientIndexes& clients) {
        if (!seen_[key_of(job, group)].insert(clients).second) return;
        const auto alloc = sample_alloc(job, group);
        for (const auto& task : group.tasks()) cases_.push_back({{alloc, node, task.name()}, clients});
    }

    // Adds a group without allocations, such as a periodic job's, for each kind of node that it may get.
    void add_unplaced(const server::State& state, const model::Job& job, const model::TaskGroup& group) {
        server::GroupFeasibility feasibility(job, group, &state);
        state.nodes.each([&](std::string_view, const server::NodePtr& node) {
            if (server::in_pool(job, *node) && server::in_datacenters(job, *node) &&
                feasibility.reason(*node).empty())
                add(job, group, node, configs_.at(node));
        });
        if (seen_.contains(key_of(job, group))) return;
        ClientIndexes all;  // its nodes may be started on demand
        for (size_t at = 0; at < clients_.size(); ++at) all.insert(at);
        add(job, group, std::make_shared<const model::Node>(), all);
    }

    Status check_under(size_t index, Report& report) {
        const auto& client = clients_[index];
        std::vector<TaskToStart> tasks;
        for (const auto& one : cases_)
            if (one.clients.contains(index)) tasks.push_back(one.task);
        DROVER_TRY(const auto verdicts, check_starts(client.config, client.plugins, tasks));
        auto next = verdicts.begin();
        for (auto& one : cases_) {
            if (!one.clients.contains(index)) continue;
            const auto& verdict = *next++;
            const auto task = fmt::format("{}: task {:?} of group {:?}", job_label(one.task.alloc->job()),
                                          one.task.name, one.task.alloc->task_group());
            if (verdict.kind == StartVerdict::Refused)
                one.refusals.push_back(
                    fmt::format("{} could not start with {}: {}", task, client.path, verdict.reason));
            else if (verdict.kind == StartVerdict::Unchecked)
                report.notes.insert(fmt::format("{} was not fully checked: {}", task, verdict.reason));
        }
        return {};
    }

    const std::vector<ClientSetup>& clients_;
    std::map<server::NodePtr, ClientIndexes> configs_;
    std::map<GroupKey, std::set<ClientIndexes>> seen_;
    std::vector<Case> cases_;
};

}  // namespace

Status check_job_starts(const server::State& state, const std::vector<ClientSetup>& clients, Report& report) {
    return clients.empty() ? Status() : JobStarts(state, clients).check(report);
}

}  // namespace drover::migrate
