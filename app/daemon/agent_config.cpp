// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_config.h"

#include <unistd.h>

#include "base/strings.h"
#include "daemon/agent_address.h"
#include "daemon/agent_protection.h"
#include "daemon/integration_flags.h"
#include "daemon/join/plan.h"
#include "daemon/tasks_unit.h"
#include "jobspec/agent_config.h"
#include "jobspec/client_options.h"

namespace drover::daemon {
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
    config.mutable_server()->clear_failover_heartbeat_ttl();  // AgentProcess must know whether it is set
    if (!flags.dev) config.mutable_client()->clear_cgroup_parent();
    files.clear();
    apply_dev_integrations(flags, config);
    jobspec::ProtectiveSwitches switches;
    const auto track = [&](const auto& file, const auto& settings) { switches.add(file, settings); };
    for (const std::string& path : flags.config_paths) {
        AgentConfig from_files;
        DROVER_CHECK(jobspec::load_agent_config(path, from_files, files, track));
        jobspec::merge_agent_config(config, from_files);
    }
    if (flags.dev) {  // generated files often spell out `enabled = false`
        config.mutable_server()->set_enabled(true);
        config.mutable_client()->set_enabled(true);
    }
    switches.add("a command-line flag", layer);
    jobspec::merge_agent_config(config, layer);
    complete_bootstrap_expect(*config.mutable_server(), flags.dev);
    if (!config.client().has_cgroup_parent())
        config.mutable_client()->set_cgroup_parent(default_cgroup_parent());
    DROVER_CHECK(jobspec::validate_agent_config(config, flags.dev));
    // A client that finds its servers in Consul also registers its services there.
    if (!config.server().enabled() && join_plan(config).implicit_consul) config.add_consul();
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
    if (config.client().enabled()) DROVER_CHECK(expand_interface_templates(config));
    return config;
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

}  // namespace drover::daemon
