// SPDX-License-Identifier: Apache-2.0
#include "cli/migrate/migrate_node.h"

#include "agent/common/client_config.h"
#include "base/log.h"
#include "cli/framework/support.h"
#include "daemon/agent_config.h"
#include "migrate/node/back.h"
#include "migrate/node/move.h"
#include "proto/cluster/migration.pb.h"

namespace drover::cli {
namespace {

Result<agentconfig::AgentConfig> read_node_config(Invocation& in, std::vector<std::string>& files) {
    agentconfig::AgentConfig layer;
    if (in.given("data-dir")) layer.set_data_dir(in.text("data-dir"));
    layer.mutable_client()->set_enabled(true);  // the agent may get -client as a flag
    std::vector<std::string> unenforced;
    DROVER_TRY(auto config,
               daemon::read_config({.config_paths = in.list("config")}, layer, files, unenforced));
    agent::complete_directories(*config.mutable_client(), config.data_dir());
    if (config.plugin_dir().empty()) config.set_plugin_dir(config.data_dir() + "/plugins");
    return config;
}

Status announce_return(api::ClientOptions options, const agent::Identity& node) {
    options.token = node.secret_id;
    DROVER_TRY(auto client, api::Client::create(std::move(options)));
    cluster::MigrationReturnRequest request;
    request.set_node_id(node.node_id);
    cluster::MigrationWriteResponse response;
    auto sent = client.put_message("/v1/operator/migration/return", request, response);
    if (sent || sent.error().code() == Code::InvalidArgument) return sent;
    return Error(sent.error())
        .with_message(fmt::format(
            "cannot confirm that the cluster is on hold: {}\nPass the -address of a drover server, "
            "or -offline if none runs.",
            sent.error().message()));
}

}  // namespace

int run_migrate_node(Invocation& in) {
    if (!in.given("config") || in.text("nomad-data-dir").empty())
        return usage_error(in, "Both -config and -nomad-data-dir are required");
    log::set_level(log::Level::Warn);
    std::vector<std::string> files;
    const auto config = read_node_config(in, files);
    if (!config) return fail(in, "Error loading the configuration: {}", config.error());
    const auto moved = migrate::move_node(*config, daemon::plugin_blocks(*config, files),
                                          in.text("nomad-data-dir"), in.on("dry-run"));
    if (!moved) return fail(in, "Error moving the node: {}", moved.error());
    for (const auto& warning : moved->warnings) in.io.warn_line("Warning: " + warning);
    if (in.on("dry-run") && !moved->start_problems.empty())
        return fail(in,
                    "The node is not ready to move:\n  {}\nChange drover's configuration or the jobs, and "
                    "check again.",
                    join(moved->start_problems, "\n  "));
    // Jobs cannot change during the hold, so a refusal now could leave the node without any agent.
    for (const auto& problem : moved->start_problems) in.io.warn_line("Warning: " + problem);
    if (moved->already_moved) {
        in.io.line(fmt::format("Node {} has already moved. Nothing was changed.", moved->node_id));
        return kExitOk;
    }
    in.io.line(fmt::format("Node {} {} (allocations: {}, running tasks: {}).", moved->node_id,
                           in.on("dry-run") ? "can move" : "has moved", moved->allocs, moved->tasks));
    in.io.line(in.on("dry-run")
                   ? "Nothing was changed."
                   : "Disable Nomad's service, and start the drover agent with this configuration.");
    return kExitOk;
}

int run_migrate_back(Invocation& in) {
    if (!in.given("config")) return usage_error(in, "-config is required");
    log::set_level(log::Level::Error);
    std::vector<std::string> files;
    const auto config = read_node_config(in, files);
    if (!config) return fail(in, "Error loading the configuration: {}", config.error());
    const auto client = make_client(in);
    if (!client) return kExitError;
    const auto announce = [&](const agent::Identity& node) {
        return in.on("offline") ? Status() : announce_return(client->options(), node);
    };
    const auto stopped =
        migrate::return_node(*config, {daemon::plugin_blocks(*config, files), in.on("force"), announce});
    if (!stopped) return fail(in, "Error returning the node: {}", stopped.error());
    for (const auto& id : *stopped)
        in.io.line(fmt::format("Stopped task {}, which drover had started. Nomad will start it again.", id));
    in.io.line("The node is ready for Nomad. Disable drover's service, and start Nomad's agent.");
    return kExitOk;
}

}  // namespace drover::cli
