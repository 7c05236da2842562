// SPDX-License-Identifier: Apache-2.0
#include "cli/doctor/plugin_probe.h"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <filesystem>
#include <future>
#include <thread>

#include "agent/common/client_config.h"
#include "agent/host/discover.h"
#include "agent/host/plugin_status.h"
#include "cgroup/services.h"
#include "cli/doctor/deferred_signals.h"
#include "cli/doctor/gpu_checks.h"
#include "cli/doctor/trial_task.h"
#include "daemon/agent_config.h"

namespace drover::cli::doctor {
namespace {

constexpr int64_t kFingerprintTimeoutNs = kMinute;
constexpr int64_t kCgroupRemovalNs = 10 * kSecond;

// Returns a path under the nearest existing ancestor of the agent's cgroup, where the same restrictions
// apply.
std::string cgroup_beside(std::string path, const std::string& name) {
    for (size_t slash; (slash = path.rfind('/')) != std::string::npos;) {
        path.resize(slash);
        if (const auto group = cgroup::Cgroup::open(path); group && group->exists())
            return join_path(path, name);
    }
    return name;
}

// A configured state directory belongs to the agent's instance of the plugin.
agent::PluginBlock without_state_dir(agent::PluginBlock block) {
    if (!block.config) return block;
    auto config = std::make_shared<model::MapValue>(*block.config);
    config->mutable_fields()->erase("state_dir");
    block.config = std::move(config);
    return block;
}

// The trial's image must stay out of the agent's store.
agent::PluginHostOptions with_private_images(agent::PluginHostOptions options) {
    for (auto& block : options.blocks) {
        if (!block.config || !block.label.ends_with("oci")) continue;
        auto config = std::make_shared<model::MapValue>();
        if (block.config->fields().contains("runtime"))
            (*config->mutable_fields())["runtime"] = block.config->fields().at("runtime");
        block.config = std::move(config);
    }
    return options;
}

// Lets the private instances know the expected devices and the recorded faults, where those can be read.
void copy_device_records(const Host& host, const std::string& dir) {
    auto client = host.config.client();
    agent::complete_directories(client, host.config.data_dir());
    auto names = list_dir(client.state_dir()).value_or(std::vector<std::string>());
    std::erase_if(names, [](const auto& name) {
        return !name.starts_with("devices-") || name.ends_with(".maintenance");
    });
    if (make_dirs(dir + "/tasks", 0700)) names.emplace_back("tasks/.nvidia-faults");
    std::error_code unreadable;
    for (const auto& name : names)
        std::filesystem::copy(join_path(client.state_dir(), name), join_path(dir, name),
                              std::filesystem::copy_options::recursive, unreadable);
}

Status with_plugins(const agent::PluginHostOptions& options,
                    const std::function<void(agent::PluginHost&)>& use) {
    std::promise<void> settled;
    const auto done = settled.get_future();
    boost::asio::io_context io;
    const auto work = boost::asio::make_work_guard(io);
    std::thread thread([&] { io.run(); });
    const auto started = agent::PluginHost::start(options, io);
    if (started) {
        auto& plugins = **started;
        plugins.when_settled(kFingerprintTimeoutNs, [&] { settled.set_value(); });
        done.wait();
        use(plugins);
        plugins.stop(agent::StopKind::Dev);
    }
    io.stop();
    thread.join();
    return started ? Status() : started.error();
}

// Adds the installed plugins. The host refuses the drivers among them before it configures them.
agent::PluginHostOptions with_external_devices(agent::PluginHostOptions options,
                                               const std::string& plugin_dir,
                                               const std::vector<agent::FoundPlugin>& found) {
    options.plugin_dir = plugin_dir;
    for (const auto& plugin : found)
        if (!plugin.bundled && plugin.block) options.blocks.push_back(without_state_dir(*plugin.block));
    for (const char* driver : {"exec", "oci"})
        if (!agent::check_driver_enabled(options, driver)) options.driver_denylist.emplace_back(driver);
    options.driver_allowlist = {"exec", "oci"};
    return options;
}

Status try_plugins(const Host& host, const agent::PluginHostOptions& options,
                   const agent::PluginHostOptions& for_devices, PluginProbe& probe, Report& report) {
    if (host.tries_gpus && !host.root) report.needs_root("gpus", "trial tasks need root");
    if (host.tries_gpus && host.root)
        DROVER_CHECK(with_plugins(with_private_images(for_devices),
                                  [&](auto& plugins) { try_gpus(host, plugins, options, report); }));
    return with_plugins(options, [&](agent::PluginHost& plugins) {
        probe.plugins = plugins.plugins();
        for (const auto& driver : plugins.drivers()) probe.drivers[driver.name] = driver;
        for (const auto& source : plugins.devices())
            for (auto& group : source->groups()) probe.devices.push_back(std::move(group));
        // The other drivers need an image or a program from elsewhere.
        for (const char* name : {"exec", "raw_exec"})
            if (const auto driver = plugins.driver(name); driver && (*driver)->status().healthy && host.root)
                probe.trial_tasks.emplace(name, run_trial_task(host, **driver, options.state_dir,
                                                               options.cgroup_parent, script_trial()));
    });
}

Status remove_probe_cgroup(const std::string& path) {
    DROVER_TRY(auto group, cgroup::Cgroup::open(path));
    static_cast<void>(group.kill_tree(kCgroupRemovalNs));  // remove() reports survivors
    return group.remove(kCgroupRemovalNs);
}

}  // namespace

Result<PluginProbe> probe_plugins(const Host& host, Report& report) {
    const auto& config = host.config;
    PluginProbe probe;
    agent::PluginHostOptions options;
    options.bundled_plugin_dir = agent::bundled_plugin_dir_of_this_binary();
    options.driver_allowlist = agent::list_option(config.client(), "driver.allowlist");
    options.driver_denylist = agent::denied_drivers(config.client());
    const auto blocks = daemon::plugin_blocks(config, host.config_files);
    auto plugin_dir = config.plugin_dir().empty() ? config.data_dir() + "/plugins" : config.plugin_dir();
    if (::access(plugin_dir.c_str(), R_OK) != 0) {
        if (errno == EACCES) probe.unreadable_dir = plugin_dir;
        if (errno == ENOENT && config.plugin_dir().empty()) plugin_dir.clear();  // the default is optional
    }
    const auto found = agent::discover_plugins(options.bundled_plugin_dir, plugin_dir, blocks);
    if (probe.unreadable_dir.empty()) probe.discovery_warnings = found.warnings;
    for (const auto& plugin : found.plugins) {
        if (!plugin.bundled)
            probe.external_files.push_back(plugin.file);
        else if (plugin.block)
            options.blocks.push_back(without_state_dir(*plugin.block));
    }

    const DeferredSignals deferred;
    std::string dir = "/tmp/drover-doctor.XXXXXX";
    if (!::mkdtemp(dir.data())) return Error::from_errno("create a directory in /tmp");
    options.state_dir = dir;
    copy_device_records(host, dir);
    std::string group;
    if (!config.client().cgroup_parent().empty() && cgroup::mounted().version != cgroup::Version::None) {
        group = cgroup_beside(config.client().cgroup_parent(), dir.substr(dir.rfind('/') + 1));
        probe.cgroup_refusal = cgroup::refusal(group);
    }
    options.cgroup_parent = probe.cgroup_refusal ? "" : group;
    const auto collected =
        try_plugins(host, options, with_external_devices(options, plugin_dir, found.plugins), probe, report);
    if (const auto made = cgroup::Cgroup::open(options.cgroup_parent))
        for (const auto& file : cgroup::cgconfig_files())
            if (read_file(file).value_or("").find(config.client().cgroup_parent()) != std::string::npos)
                probe.unknown_cgconfig_settings[file] = cgroup::unknown_settings(file, *made);
    // Even a refused cgroup may exist in some hierarchies.
    const auto removed = group.empty() ? Status() : remove_probe_cgroup(group);
    DROVER_CHECK(remove_tree(dir));
    if (!collected) return collected.error();
    if (!removed && !probe.cgroup_refusal) return removed.error();
    return probe;
}

}  // namespace drover::cli::doctor
