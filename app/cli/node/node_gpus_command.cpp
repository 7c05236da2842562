// SPDX-License-Identifier: Apache-2.0
// `drover node gpus`: the cluster's GPUs, counted by model.
#include "base/json.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/device_model.h"
#include "model/status.h"
#include "proto/cluster/health.pb.h"

namespace drover::cli {
namespace {

struct GpuCounts {
    int free = 0, used = 0, unhealthy = 0, offline = 0;

    void add(const model::NodeListStub& node, const model::NodeDevice& gpu, bool is_used, bool fails_check) {
        const bool is_ready = node.status() == model::kNodeStatusReady;
        if (is_ready && !gpu.healthy())
            ++unhealthy;
        else if (is_ready && is_used)
            ++used;
        else if (is_ready && node.scheduling_eligibility() == model::kNodeEligible && !fails_check)
            ++free;
        else
            ++offline;
    }
};

Result<std::map<std::string, GpuCounts>> count_gpus(api::Client& client, const cluster::ProblemList& health) {
    DROVER_TRY(const auto reply, client.get("/v1/nodes", {{"resources", "true"}}));
    DROVER_TRY(const auto nodes, read_list<model::NodeListStub>(reply.body));
    // This covers the namespaces that the token cannot read, too.
    cluster::ClusterUtilization utilization;
    DROVER_CHECK(client.get_message("/v1/utilization", utilization, {{"gpus", "true"}}));
    std::set<std::tuple<std::string, std::string, std::string>> used;
    for (const auto& gpu : utilization.gpus())
        if (gpu.reserved() > 0) used.emplace(gpu.node_id(), gpu.model_name(), gpu.id());
    std::set<std::string> closed;
    for (const auto& problem : health.problems())
        if (problem.kind() == "node-check-failing") closed.insert(problem.node_id());
    std::map<std::string, GpuCounts> models;
    for (const auto& node : nodes)
        for (const auto& group : node.node_resources().devices())
            for (const auto& gpu : group.instances())
                if (model::is_accelerator(group))
                    models[model::group_name(group)].add(node, gpu,
                                                         used.contains({node.id(), group.name(), gpu.id()}),
                                                         closed.contains(node.id()));
    return models;
}

int node_gpus(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::ProblemList health;
    if (const auto got = client->get_message("/v1/problems", health); !got)
        return fail(in, "Error querying GPUs: {}", got.error());
    const auto models = count_gpus(*client, health);
    if (!models) return fail(in, "Error querying GPUs: {}", models.error());
    std::vector<Row> rows = {{"Model", "Free", "Used", "Unhealthy", "Offline"}};
    for (const auto& [name, one] : *models)
        rows.push_back({name, std::to_string(one.free), std::to_string(one.used),
                        std::to_string(one.unhealthy), std::to_string(one.offline)});
    in.io.line(models->empty() ? "No GPUs" : table(rows));
    for (const auto& problem : health.problems())
        if (problem.kind() == "gpus-idle")
            in.io.warn_line(fmt::format("Node {}: {}", problem.subject(), problem.description()));
    return kExitOk;
}

}  // namespace

std::vector<Command> node_gpus_commands() {
    return {{.name = "node gpus",
             .synopsis = "Counts the cluster's GPUs and other accelerators by model",
             .usage = "[options]",
             .description =
                 "A GPU is used if a task has any share or part of it. It is offline if its node is down, "
                 "or if it is free on a node that is ineligible or fails its check. While work waits "
                 "for GPUs, a warning names each job that has left its GPUs idle for 30 minutes.",
             .flags = {},
             .args = {0, 0},
             .run = node_gpus}};
}

}  // namespace drover::cli
