// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_config.h"

#include <unistd.h>

#include "base/host_port.h"
#include "base/strings.h"
#include "daemon/agent_address.h"
#include "daemon/agent_protection.h"
#include "daemon/integration_flags.h"
#include "jobspec/agent_config.h"
#include "jobspec/client_options.h"

namespace drover::cli {
namespace {

using agentconfig::AgentConfig;

// Without a value, a server that is told where to join does so, and any other starts a cluster of one.
void complete_bootstrap_expect(agentconfig::Server& server, bool dev) {
    const auto has_addresses = [](const auto& block) {
        return !block.retry_join().empty() || !block.start_join().empty();
    };
    if (!server.has_bootstrap_expect())
        server.set_bootstrap_expect(has_addresses(server) || has_addresses(server.server_join()) ? 0 : 1);
    if (dev && server.bootstrap_expect() < 1) server.set_bootstrap_expect(1);
}

}  // namespace

Result<AgentConfig> read_config(const AgentFlags& flags, const AgentConfig& layer,
                                std::vector<std::string>& files, std::vector<std::string>& unenforced) {
    AgentConfig config = flags.dev ? jobspec::dev_agent_config() : jobspec::default_agent_config();
    config.mutable_server()->clear_bootstrap_expect();
    files.clear();
    apply_dev_integrations(flags, config);
    jobspec::ProtectiveSwitches switches;
    const auto track = [&](const auto& file, const auto& settings) { switches.add(file, settings); };
    for (const std::string& path : flags.config_paths) {
        AgentConfig from_files;
        DROVER_CHECK(jobspec::load_agent_config(path, from_files, files, track));
        jobspec::merge_agent_config(config, from_files);
    }
    switches.add("a command-line flag", layer);
    jobspec::merge_agent_config(config, layer);
    complete_bootstrap_expect(*config.mutable_server(), flags.dev);
    DROVER_CHECK(jobspec::validate_agent_config(config, flags.dev));
    unenforced = protection_problems(config, switches);
    jobspec::normalize_list_options(*config.mutable_client());
    jobspec::complete_plugin_blocks(config);
    if (config.name().empty()) {
        char host[256] = "";
        ::gethostname(host, sizeof host - 1);
        config.set_name(host);
    }
    if (ends_with(config.log_file(), "/")) config.set_log_file(config.log_file() + "drover.log");
    DROVER_CHECK(complete_addresses(config, flags.dev));
    return config;
}

std::vector<std::string> server_addresses(const agentconfig::AgentConfig& c) {
    std::vector<std::string> servers;
    auto add = [&](const auto& list) {
        for (const std::string& text : list) {
            auto address = parse_host_port(text);
            // What cannot be parsed is kept as it is: the link's error will name it.
            servers.push_back(address ? join_host_port(address->host, address->port ? address->port : 4647)
                                      : text);
        }
    };
    add(c.client().servers());
    add(c.client().server_join().start_join());
    add(c.client().server_join().retry_join());
    return servers;
}

std::vector<agent::PluginBlock> plugin_blocks(const agentconfig::AgentConfig& config,
                                              const std::vector<std::string>& files) {
    std::vector<agent::PluginBlock> blocks;
    auto places = jobspec::plugin_config_places(files);
    for (const auto& block : config.plugin()) {
        auto& plugin = blocks.emplace_back();
        plugin.label = block.name();
        plugin.args.assign(block.args().begin(), block.args().end());
        if (block.has_config()) plugin.config = std::make_shared<const model::MapValue>(block.config());
        plugin.config_places = std::move(places[plugin.label]);
    }
    return blocks;
}

}  // namespace drover::cli
