// SPDX-License-Identifier: Apache-2.0
// The `plugin install` command. It stages the file, and leaves the rest to the agent if one is running.
#include <filesystem>

#include "agent/common/client_config.h"
#include "base/log.h"
#include "cli/cluster/setup_config.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/plugin/plugin_source.h"
#include "daemon/agent_config.h"
#include "daemon/plugin_installer.h"

namespace drover::cli {
namespace {

constexpr size_t kSha256Digits = 64;

struct InstallTarget {
    std::string data_dir, plugin_dir;
    // Needed only while the agent is stopped, so an error in the configuration is kept until then.
    Result<agent::PluginHostOptions> options = Error(Code::Unavailable, "the agent has stopped");
};

Result<agent::PluginHostOptions> options_without_agent(const agentconfig::AgentConfig& config,
                                                       const std::vector<std::string>& files) {
    if (config.server().enabled() && !config.client().enabled())
        return Error(Code::FailedPrecondition,
                     "this agent is not a client; install the plugin on the clients");
    agent::PluginHostOptions options;
    options.plugin_dir = daemon::plugin_dir_of(config, config.data_dir());
    if (!config.data_dir().starts_with('/') || !options.plugin_dir.starts_with('/'))
        return Error(Code::FailedPrecondition,
                     "found no running agent, and no configuration with an absolute data_dir; pass -config "
                     "or -data-dir");
    auto client = config.client();
    agent::complete_directories(client, config.data_dir());
    options.state_dir = client.state_dir();
    options.blocks = daemon::plugin_blocks(config, files);
    options.driver_allowlist = agent::list_option(config.client(), "driver.allowlist");
    options.driver_denylist = agent::denied_drivers(config.client());
    return options;
}

// Prefers the agent that the flags name, then a running one, and then the default configuration.
Result<InstallTarget> find_install_target(const Invocation& in) {
    auto paths = in.list("config");
    if (paths.empty() && path_exists(std::string(kDefaultConfigDir))) paths.emplace_back(kDefaultConfigDir);
    std::vector<std::string> files;
    auto config = daemon::read_plugin_config(paths, false, files);
    if (!config && in.given("config")) return config.error();
    InstallTarget target;
    if (config) target.data_dir = config->data_dir();
    if (in.given("data-dir")) {
        std::error_code ignored;  // an empty path is refused below
        target.data_dir = std::filesystem::absolute(in.text("data-dir"), ignored);
    } else if (!in.given("config") || target.data_dir.empty()) {
        const auto running = daemon::find_local_agents();
        const bool other = !running.empty() && std::ranges::none_of(running, [&](const std::string& dir) {
            std::error_code ignored;
            return std::filesystem::equivalent(dir, target.data_dir, ignored);
        });
        if (other && running.size() > 1)
            return make_error(Code::FailedPrecondition,
                              "several agents are running; pass -data-dir with one of {}",
                              join(running, ", "));
        if (other) {
            target.data_dir = running[0];
            DROVER_TRY(target.plugin_dir, daemon::query_plugin_dir(target.data_dir));
            return target;
        }
    }
    if (config) config->set_data_dir(target.data_dir);
    target.options = config ? options_without_agent(*config, files) : config.error();
    const bool server_only = config && config->server().enabled() && !config->client().enabled();
    if (server_only && !in.given("data-dir") && daemon::find_local_agents().empty())
        return target.options.error();
    const auto plugin_dir = daemon::query_plugin_dir(target.data_dir);
    if (!plugin_dir && plugin_dir.error().code() != Code::NotFound) return plugin_dir.error();
    if (!plugin_dir && !target.options) return target.options.error();
    target.plugin_dir = plugin_dir ? *plugin_dir : target.options->plugin_dir;
    return target;
}

std::optional<agent::PluginPin> find_intact_plugin(const std::string& plugin_dir, const std::string& sha256) {
    for (const auto& pin : agent::list_pins(plugin_dir))
        if (pin.sha256 == sha256 && ::access(pin.file.c_str(), X_OK) == 0 &&
            agent::ChecksumCheck::run(pin.file, sha256))
            return pin;
    return std::nullopt;
}

std::string describe_pin(const agent::PluginPin& pin) {
    return fmt::format("{} plugin {:?}{}", pin.type, pin.name, pin.version.empty() ? "" : " " + pin.version);
}

void print_install_outcome(Streams& io, const agent::InstallOutcome& outcome, bool started) {
    std::string old;
    if (outcome.replaced)
        old = ", replacing " +
              (outcome.replaced_version.empty() ? "the previous file" : outcome.replaced_version);
    io.line(fmt::format("Installed {} as {}{}", describe_pin(outcome.pin), outcome.pin.file, old));
    if (!started)
        io.line(fmt::format("The agent is not running, and will launch the plugin when it starts.{}",
                            outcome.replaced ? " The recovery of running tasks was not tested." : ""));
    if (outcome.recovered_tasks > 0)
        io.line(fmt::format("It recovered {} running task{}.", outcome.recovered_tasks,
                            outcome.recovered_tasks == 1 ? "" : "s"));
    if (!outcome.problem.empty()) io.warn_line("It is not usable on this node yet: " + outcome.problem);
    if (!outcome.block_label.empty())
        io.line(fmt::format(
            "To configure it, add a plugin {:?} {{ ... }} block to the agent's configuration, and "
            "reload the agent.",
            outcome.block_label));
}

Status install_locked(Streams& io, const InstallTarget& target, const agent::PluginDirectory& directory,
                      const PluginSource& source, const std::string& sha256) {
    const auto present = find_intact_plugin(directory.path(), sha256);
    // Any other source is verified, so that a new version with the old checksum does not pass as installed.
    if (!present || !source.is_url || present->source != source.shown) {
        const auto staged = directory.staged(source.file_name);
        DROVER_CHECK(make_dirs(directory.staged(""), 0700));
        DROVER_CHECK(source.fetch(staged, io));
        DROVER_CHECK(agent::ChecksumCheck::run(staged, sha256).context(source.shown));
    }
    if (present) {
        io.line(fmt::format("The {} is already installed as {}", describe_pin(*present), present->file));
        return {};
    }
    const agent::InstallRequest request{source.file_name, sha256, source.shown};
    // The agent may have started or stopped during the download.
    const auto running = daemon::query_plugin_dir(target.data_dir);
    if (!running && running.error().code() != Code::NotFound) return running.error();
    if (!running && !target.options) return target.options.error();
    io.err(running ? "Checksum verified; starting the plugin\n" : "Checksum verified; checking the plugin\n");
    DROVER_TRY(const auto outcome, running
                                       ? daemon::install_through_agent(target.data_dir, directory, request)
                                       : agent::install_without_agent(directory, request, *target.options));
    print_install_outcome(io, outcome, running.has_value());
    return {};
}

Status install_plugin(Invocation& in, const std::string& sha256) {
    DROVER_TRY(const auto source, PluginSource::parse(in.args[0]));
    DROVER_TRY(const auto target, find_install_target(in));
    DROVER_CHECK(make_dirs(target.data_dir, 0711));
    DROVER_TRY(auto directory, agent::PluginDirectory::lock(target.plugin_dir, [&] {
                   in.io.err("Waiting for another installation to finish\n");
               }));
    auto installed = install_locked(in.io, target, directory, source, sha256);
    // An agent that has not responded in time still shares the lock, and will commit or roll back.
    if (!installed && installed.error().system_errno() == EAGAIN) return installed;
    if (const auto released = directory.release(); !released)
        in.io.warn_line("Cannot clean up: " + released.error().message());
    return installed;
}

int plugin_install(Invocation& in) {
    log::set_level(log::Level::Off);  // a probed plugin's output would go to the log
    const auto sha256 = to_lower(in.text("sha256"));
    if (sha256.size() != kSha256Digits || sha256.find_first_not_of("0123456789abcdef") != std::string::npos)
        return usage_error(
            in, fmt::format("-sha256 must be the file's checksum, as {} hexadecimal digits; found {:?}",
                            kSha256Digits, in.text("sha256")));
    const auto installed = install_plugin(in, sha256);
    if (installed) return kExitOk;
    const bool needs_root = installed.error().system_errno() == EACCES && ::geteuid() != 0;
    return fail(in, "Error installing the plugin: {}{}", installed.error(),
                needs_root ? "\nRun this command as root." : "");
}

}  // namespace

std::vector<Command> plugin_install_commands() {
    return {
        {.name = "plugin install",
         .synopsis = "Installs or upgrades a plugin on this node",
         .usage = "[options] <path or URL> -sha256 <checksum>",
         .description =
             "Verifies the checksum, puts the plugin into plugin_dir and enables it. A running agent "
             "starts it at once, and its tasks keep running. If the new plugin does not become ready or "
             "cannot recover the tasks, the previous one is restored. Run it as root on the node; it "
             "needs no ACL token.",
         .general = General::None,
         .flags = {{"sha256", kText, "The file's SHA-256 checksum. Required."},
                   {"config", kList,
                    "The agent's configuration file or directory. Default: that of the running agent, or "
                    "/etc/drover.d."},
                   {"data-dir", kText, "The agent's data directory, if the configuration does not set it."}},
         .args = one_argument("<path or URL>"),
         .run = plugin_install}};
}

}  // namespace drover::cli
