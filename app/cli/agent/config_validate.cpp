// SPDX-License-Identifier: Apache-2.0
// config validate: what `drover agent -config` would say about the same files. Asks no agent.
#include "base/strings.h"
#include "cli/framework/support.h"
#include "daemon/agent_protection.h"
#include "daemon/config_findings.h"
#include "daemon/plugin_findings.h"
#include "jobspec/agent_config.h"
#include "model/validate.h"
#include "proto/agent/config.pb.h"

namespace drover::cli {
namespace {

int config_validate(Invocation& in) {
    auto config = jobspec::default_agent_config();
    std::vector<std::string> errors, all_files;
    jobspec::ProtectiveSwitches switches;
    const auto track = [&](const auto& file, const auto& layer) { switches.add(file, layer); };
    for (const auto& path : in.args) {
        agentconfig::AgentConfig from_files;
        std::vector<std::string> files;
        if (auto loaded = jobspec::load_agent_config(path, from_files, files, track); !loaded)
            errors.push_back(
                fmt::format("Error loading configuration from {}: {}", path, loaded.error().message()));
        else if (files.empty())
            in.io.warn_line(fmt::format("No configuration loaded from {}", path));
        all_files.insert(all_files.end(), files.begin(), files.end());
        jobspec::merge_agent_config(config, from_files);
    }
    if (!errors.empty()) return fail_text(in, model::format_errors(errors));
    auto findings = daemon::find_config_problems(config);
    daemon::check_plugin_blocks(config, all_files, findings);
    for (auto& problem : daemon::protection_problems(config, switches))
        findings.errors.push_back(std::move(problem));
    for (const auto& warning : findings.warnings) in.io.warn_line(warning);
    if (const auto warning = daemon::unused_servers_warning(config); !warning.empty())
        in.io.warn_line(warning);
    if (!findings.errors.empty())
        return fail(in, "{}\nConfiguration is invalid", join(findings.errors, "\n"));
    if (auto idle = jobspec::idle_keys(config, false); !idle.empty())
        in.io.warn_line(fmt::format("These keys have no effect in this version: {}", join(idle, ", ")));
    in.io.line("Configuration is valid!");
    return kExitOk;
}

}  // namespace

std::vector<Command> config_validate_commands() {
    return {
        {.name = "config validate",
         .synopsis = "Validates agent configuration files",
         .usage = "<path> [<path>...]",
         .description = "Loads the files, and each directory's *.hcl and *.json files, as 'agent -config' "
                        "does, and reports errors. No agent is needed.",
         .general = General::None,
         .args = {1, kUnlimitedArgs, "Must specify at least one config file or directory"},
         .run = config_validate},
    };
}

}  // namespace drover::cli
