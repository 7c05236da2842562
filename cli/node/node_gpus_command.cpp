// SPDX-License-Identifier: Apache-2.0
// `drover node gpus`: the cluster's GPUs, counted by model.
#include "base/json.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/status.h"
#include "proto/model/device_use.pb.h"

namespace drover::cli {
namespace {

struct GpuCounts {
    int free = 0, used = 0, unhealthy = 0, offline = 0;

    void add(const model::NodeListStub& node, const model::DeviceUse& use) {
        const bool is_ready = node.status() == model::kNodeStatusReady;
        if (is_ready && !use.device().healthy())
            ++unhealthy;
        else if (is_ready && !use.holders().empty())
            ++used;
        else if (is_ready && node.scheduling_eligibility() == model::kNodeEligible)
            ++free;
        else
            ++offline;
    }
};

Result<std::map<std::string, GpuCounts>> count_gpus(api::Client& client) {
    DROVER_TRY(const auto reply, client.get("/v1/nodes", {{"resources", "true"}}));
    DROVER_TRY(const auto nodes, read_list<model::NodeListStub>(reply.body));
    std::map<std::string, GpuCounts> models;
    for (const auto& node : nodes) {
        if (node.node_resources().devices().empty()) continue;
        DROVER_TRY(const auto uses, get_list<model::DeviceUse>(client, "/v1/node/" + node.id() + "/devices"));
        for (const auto& use : uses)
            if (use.group().find("/gpu/") == use.group().find('/')) models[use.group()].add(node, use);
    }
    return models;
}

int node_gpus(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto models = count_gpus(*client);
    if (!models) return fail(in, "Error querying GPUs: {}", models.error());
    std::vector<Row> rows = {{"Model", "Free", "Used", "Unhealthy", "Offline"}};
    for (const auto& [name, one] : *models)
        rows.push_back({name, std::to_string(one.free), std::to_string(one.used),
                        std::to_string(one.unhealthy), std::to_string(one.offline)});
    in.io.line(models->empty() ? "No GPUs" : table(rows));
    if (const auto token = client->get("/v1/acl/token/self");
        token && text_at(try_parse_json(token->body), "Type") == "client")
        in.io.warn_line("GPUs that are used in namespaces which this token cannot read count as free.");
    return kExitOk;
}

}  // namespace

std::vector<Command> node_gpus_commands() {
    return {{.name = "node gpus",
             .synopsis = "Counts the cluster's GPUs by model",
             .usage = "[options]",
             .description = "A GPU is used if a task has any share of it. It is offline if its node is down, "
                            "or if it is idle on an ineligible node.",
             .flags = {},
             .args = {0, 0},
             .run = node_gpus}};
}

}  // namespace drover::cli
