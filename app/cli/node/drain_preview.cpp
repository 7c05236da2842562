// SPDX-License-Identifier: Apache-2.0
#include "cli/node/drain_preview.h"

#include "cli/framework/support.h"
#include "cli/output/format.h"
#include "proto/cluster/drain_plan.pb.h"

namespace drover::cli {
namespace {

constexpr int kExitUnmovable = 2;

Status read_drain_plan(api::Client& client, const std::string& node_id, cluster::DrainPlan& plan) {
    return client.get_message(fmt::format("/v1/node/{}/drain-plan", node_id), plan);
}

bool cannot_move(const cluster::DrainedAllocation& alloc) {
    return alloc.action() == "cannot-move";
}

}  // namespace

int preview_drain(Invocation& in, api::Client& client, const std::string& node_id) {
    cluster::DrainPlan plan;
    if (const auto read = read_drain_plan(client, node_id, plan); !read)
        return fail(in, "Error planning the drain: {}", read.error());
    std::vector<Row> rows = {{"ID", "Namespace", "Name", "Action", "Effect"}};
    for (const auto& alloc : plan.allocations()) {
        const bool stays = in.on("ignore-system") && alloc.action() == "stop";
        rows.push_back({limit_id(alloc.id(), id_length(in)), alloc.namespace_(), alloc.name(),
                        stays ? "stay" : alloc.action(), stays ? "Keeps running" : alloc.description()});
    }
    in.io.line(plan.allocations().empty() ? "The node has no allocations to drain" : table(rows));
    return std::ranges::any_of(plan.allocations(), cannot_move) ? kExitUnmovable : kExitOk;
}

void warn_of_unmovable(Invocation& in, api::Client& client, const std::string& node_id) {
    cluster::DrainPlan plan;
    if (!read_drain_plan(client, node_id, plan)) return;
    for (const auto& alloc : plan.allocations())
        if (cannot_move(alloc))
            in.io.error_line(alloc.id().empty()
                                 ? "Warning: an allocation that your token may not read cannot move"
                                 : fmt::format("Warning: {}: {}", alloc.name(), alloc.description()));
}

}  // namespace drover::cli
