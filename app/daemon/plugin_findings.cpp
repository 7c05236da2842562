// SPDX-License-Identifier: Apache-2.0
#include "daemon/plugin_findings.h"

#include "agent/host/config_schema.h"
#include "agent/host/discover.h"
#include "agent/host/plugin_host.h"
#include "base/files.h"
#include "daemon/agent_config.h"
#include "jobspec/agent_config.h"
#include "plugin-sdk/testing/plugin_process.h"

namespace drover::daemon {
namespace {

Result<agent::ConfigSchema> query_config_schema(const std::string& file) {
    DROVER_TRY(const auto plugin,
               sdk::testing::PluginProcess::launch({.binary = file, .env = {}, .stderr_path = {}}));
    DROVER_TRY(const auto spec, plugin->config_schema());
    if (!spec) return Error(Code::NotFound, "the plugin takes no config block");
    return agent::ConfigSchema::compile(*spec);
}

}  // namespace

void check_plugin_blocks(agentconfig::AgentConfig config, const std::vector<std::string>& files,
                         ConfigFindings& findings) {
    if (!config.client().enabled() || config.plugin().empty()) return;
    jobspec::complete_plugin_blocks(config);
    const auto blocks = plugin_blocks(config, files);
    auto directory = config.plugin_dir();
    if (directory.empty() && path_exists(config.data_dir() + "/plugins"))
        directory = config.data_dir() + "/plugins";
    const auto found = agent::discover_plugins(agent::bundled_plugin_dir_of_this_binary(), directory, blocks);
    for (const auto& warning : found.warnings) findings.warnings.push_back("On this machine, " + warning);
    for (const auto& plugin : found.plugins) {
        if (!plugin.bundled || !plugin.block || !plugin.block->config) continue;
        const auto& block = *plugin.block;
        const auto is_replacement = [&](const auto& other) {
            return !other.bundled && other.block == &block;
        };
        if (std::ranges::any_of(found.plugins, is_replacement)) continue;
        if (const auto schema = query_config_schema(plugin.file); !schema)
            findings.warnings.push_back(
                fmt::format("plugin {:?} was not checked: {}", block.label, schema.error().message()));
        else if (const auto valid = schema->check(*block.config, block.config_places); !valid)
            findings.errors.push_back(fmt::format("plugin {:?}: {}", block.label, valid.error().message()));
    }
}

}  // namespace drover::daemon
