// SPDX-License-Identifier: Apache-2.0
// The `migrate status` and `migrate release` commands.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"
#include "proto/cluster/migration.pb.h"

namespace drover::cli {
namespace {

void print_hold(Invocation& in, const cluster::MigrationStatus& status) {
    std::vector<Row> rows = {{"ID", "Name", "Status", "Allocations"}};
    std::map<std::string, int> count;
    for (const auto& node : status.nodes()) {
        rows.push_back({node.id(), node.name(), node.status(), std::to_string(node.allocations())});
        ++count[node.status()];
    }
    const int expected = status.nodes_size() - count["down"];
    in.io.line(fmt::format("The cluster is on hold (imported {}). {} of {} nodes have moved.\n",
                           relative_time(status.since(), in.io.clock()), count["moved"], expected));
    if (!status.nodes().empty()) in.io.line(table(rows, Empty::Keep) + "\n");
    if (count["waiting"] > 0) in.io.line("On each waiting node, stop Nomad and run: drover migrate node");
    if (count["unreachable"] > 0) in.io.line("Check that the drover agent runs on each unreachable node.");
    if (count["moved"] == expected) in.io.line("To finish the move, run: drover migrate release");
}

int show_migration_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::MigrationStatus status;
    if (auto got = client->get_message("/v1/operator/migration", status); !got)
        return fail(in, "Error querying the migration: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(status));
    if (status.on_hold())
        print_hold(in, status);
    else
        in.io.line("The cluster is not on hold");
    return kExitOk;
}

int release_migration(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::MigrationReleaseRequest request;
    request.set_force(in.on("force"));
    cluster::MigrationWriteResponse response;
    if (auto put = client->put_message("/v1/operator/migration/release", request, response); !put)
        return fail(in, "Error releasing the cluster: {}", put.error());
    in.io.line("The cluster is released");
    // Operators pause Nomad's scheduler for the snapshot, and that setting is imported too.
    cluster::SchedulerConfigResponse config;
    if (client->get_message("/v1/operator/scheduler/configuration", config) &&
        config.scheduler_config().pause_eval_broker())
        in.io.line(
            "Scheduling is still paused. To resume it, run: drover operator scheduler set-config "
            "-pause-eval-broker=false");
    return kExitOk;
}

}  // namespace

std::vector<Command> migrate_hold_commands() {
    return {
        {.name = "migrate status",
         .synopsis = "Shows which nodes have moved from Nomad",
         .usage = "[options]",
         .description = "Shows whether the cluster is on hold, and whether each node has moved, is waiting "
                        "to move, has moved but is unreachable, or was already down.",
         .flags = {kJson, kTemplate},
         .run = show_migration_status},
        {.name = "migrate release",
         .synopsis = "Ends the hold of a cluster that has moved from Nomad",
         .usage = "[options]",
         .description = "Lets the cluster accept changes and schedule jobs. Afterwards no node can go back "
                        "to Nomad. Fails while a node is waiting or unreachable.",
         .flags = {{"force", kBool,
                    "Release without those nodes. Unless they connect within failover_heartbeat_ttl, "
                    "their allocations are replaced, even if the tasks still run."}},
         .run = release_migration}};
}

}  // namespace drover::cli
