// SPDX-License-Identifier: Apache-2.0
#include "migrate/start/start_check.h"

#include <re2/re2.h>

#include <cstring>

#include "agent/common/client_config.h"
#include "agent/host/config_schema.h"
#include "agent/host/discover.h"
#include "agent/host/plugin_host.h"
#include "agent/task/hooks/hook.h"
#include "agent/task/hooks/user_hook.h"
#include "base/clock.h"
#include "base/subprocess.h"
#include "drivers/common/check_protocol.h"
#include "model/status.h"
#include "plugin-sdk/testing/plugin_process.h"
#include "plugin-sdk/wire/driver_wire.h"

namespace drover::migrate {
namespace {

constexpr size_t kTasksPerCheck = 100;  // keeps the response below kCommandOutputMax

struct BundledDriver {
    std::string file;
    sdk::Capabilities capabilities;
    agent::ConfigSchema task_schema;
    Result<std::string> plugin_config;
};

Result<BundledDriver> describe_driver(const agent::FoundPlugin& found) {
    DROVER_TRY(const auto plugin,
               sdk::testing::PluginProcess::launch({.binary = found.file, .env = {}, .stderr_path = {}}));
    DROVER_TRY(const auto capabilities, plugin->capabilities());
    DROVER_TRY(const auto task_spec, plugin->task_config_schema());
    DROVER_TRY(const auto task_schema, agent::ConfigSchema::compile(task_spec));
    DROVER_TRY(const auto spec, plugin->config_schema());
    if (!spec) return Error(Code::Internal, "it has no configuration schema");
    DROVER_TRY(const auto schema, agent::ConfigSchema::compile(*spec));
    const auto config = found.block && found.block->config ? *found.block->config : model::MapValue();
    return BundledDriver{found.file, capabilities, task_schema,
                         schema.to_msgpack(config, nullptr).context("plugin configuration")};
}

const model::TaskGroup& group_to_start(const TaskToStart& task) {
    return *model::find_group(task.alloc->job(), task.alloc->task_group());
}

// Returns the task's variables. One whose value is unknown here, such as a secret, expands to itself.
std::map<std::string, std::string> config_variables(const agent::TaskContext& context) {
    static const RE2 reference(R"(\$\{([A-Za-z_][\w.-]*)\})", RE2::Latin1);
    auto variables = agent::hcl_variables(context.env);
    const auto config = context.task->config().SerializeAsString();
    re2::StringPiece rest(config);
    for (std::string name; RE2::FindAndConsume(&rest, reference, &name);)
        variables.try_emplace(name, "${" + name + "}");
    return variables;
}

StartVerdict verdict_for(const TaskToStart& task, const Error& error) {
    const std::string reason = error.message();
    if (error.code() == Code::Unavailable || reason.find("${") != std::string::npos)
        return {StartVerdict::Unchecked, reason};
    const bool missing = error.code() == Code::NotFound || reason.ends_with(std::strerror(EACCES));
    return {missing && !task.runs_here ? StartVerdict::NeedsFiles : StartVerdict::Refused, reason};
}

class StartChecker {
 public:
    // `scratch` takes the place of alloc_dir for tasks that do not run on this machine.
    StartChecker(const agentconfig::AgentConfig& config, const std::vector<TaskToStart>& tasks,
                 std::string scratch)
        : config_(config), tasks_(tasks), scratch_(std::move(scratch)), verdicts_(tasks.size()) {}

    Result<std::vector<StartVerdict>> run(const std::vector<agent::PluginBlock>& blocks) {
        const auto found =
            agent::discover_plugins(agent::bundled_plugin_dir_of_this_binary(), config_.plugin_dir(), blocks);
        std::map<const agent::FoundPlugin*, std::vector<size_t>> by_plugin;
        for (size_t at = 0; at < tasks_.size(); ++at) {
            auto driver = model::find_task(group_to_start(tasks_[at]), tasks_[at].name)->driver();
            if (driver == "docker" && config_.client().docker_driver() == "oci") driver = "oci";
            const auto plugin =
                std::ranges::find(found.plugins, "drover-driver-" + driver, &agent::FoundPlugin::key);
            if (const auto allowed = check_driver_allowed(config_.client(), driver); !allowed)
                verdicts_[at] = {StartVerdict::Refused, allowed.error().message()};
            else if (plugin == found.plugins.end() || !plugin->bundled)
                verdicts_[at] = {StartVerdict::Unchecked,
                                 fmt::format("driver {:?} is an external plugin; keep it in plugin_dir, "
                                             "with its plugin block",
                                             driver)};
            else
                by_plugin[&*plugin].push_back(at);
        }
        for (const auto& [plugin, indexes] : by_plugin) {
            DROVER_TRY(const auto driver, describe_driver(*plugin).context(plugin->file));
            for (std::span<const size_t> rest = indexes; !rest.empty();) {
                const auto batch = rest.first(std::min(rest.size(), kTasksPerCheck));
                DROVER_CHECK(check_batch(driver, batch).context(plugin->file));
                rest = rest.subspan(batch.size());
            }
        }
        return std::move(verdicts_);
    }

 private:
    // Runs the agent's hooks that have no side effects. Unavailable means that the result is unknown.
    Result<sdk::TaskConfig> task_config(const BundledDriver& driver, const TaskToStart& task) const {
        if (!driver.plugin_config) return driver.plugin_config.error();
        const auto& group = group_to_start(task);
        agent::TaskContext context{
            .alloc = task.alloc,
            .group = &group,
            .task = model::find_task(group, task.name),
            .node = task.node,
            .capabilities = driver.capabilities,
            .dir = task.runs_here ? agent::AllocDir(config_.client().alloc_dir(), task.alloc->id())
                                  : agent::AllocDir(scratch_, "alloc"),
            .region = config_.region(),
            .client = &config_.client(),
            .network = sdk::NetworkIsolation()};
        context.capabilities.self_contained = true;  // or resources_hook would create a cgroup
        DROVER_CHECK(agent::resolve_users(context));
        context.config.id = "check";
        if (!task.runs_here) {
            context.config.name = "task";  // a name from a snapshot is not safe in a path
            DROVER_CHECK(make_dirs(context.config.task_dir() + "/local"));
        }
        // Without a root of its own, a task inherits the agent's environment, not this command's.
        for (const auto& [name, value] : task.env)
            if (!context.has_own_root() || !context.env.env.contains(name))
                context.set_env(valid_utf8(name), valid_utf8(value));
        for (const auto hook : {agent::validate_hook, agent::resources_hook, agent::volumes_hook})
            DROVER_CHECK(hook(context));
        for (auto& mount : context.config.mounts)
            if (const auto now = task.mounts.find(mount.request_name); now != task.mounts.end())
                mount.host_path = now->second;
            else if (!task.runs_here || !path_exists(mount.host_path))
                mount.host_path = scratch_;
        DROVER_CHECK(driver.task_schema.check(context.task->config(), {}));
        auto encoded =
            driver.task_schema.to_msgpack(context.task->config(), [&] { return config_variables(context); });
        if (!encoded) return Error(Code::Unavailable, encoded.error().message());
        context.config.msgpack_driver_config = std::move(*encoded);
        return std::move(context.config);
    }

    Status check_batch(const BundledDriver& driver, std::span<const size_t> indexes) {
        drivers::TaskCheckRequest request{
            driver.plugin_config.value_or(""), config_.client().cgroup_parent(), {}};
        std::vector<size_t> sent;
        for (const size_t at : indexes) {
            const auto config = task_config(driver, tasks_[at]);
            if (!config) {
                verdicts_[at] = verdict_for(tasks_[at], config.error());
                continue;
            }
            sdk::wire::driverpb::TaskConfig message;
            sdk::wire::to_proto(*config, &message);
            request.tasks.push_back(message.SerializeAsString());
            sent.push_back(at);
        }
        const auto input = drivers::TaskCheckRequest::schema().encode(request);
        DROVER_TRY(const auto done, run_command({driver.file, drivers::kCheckTasksCommand},
                                                {.timeout_ns = 2 * kMinute, .input = input}));
        const auto response = drivers::TaskCheckResponse::schema().decode(done.output);
        if (done.exit_code != 0 || !response || response->tasks.size() != sent.size())
            return make_error(Code::Internal, "no valid response (exit code {}): {}", done.exit_code,
                              trim(done.error_output));
        for (size_t i = 0; i < sent.size(); ++i)
            if (const auto& result = response->tasks[i]; !result.error.empty())
                verdicts_[sent[i]] =
                    verdict_for(tasks_[sent[i]], Error(static_cast<Code>(result.code), result.error));
        return {};
    }

    const agentconfig::AgentConfig& config_;
    const std::vector<TaskToStart>& tasks_;
    const std::string scratch_;
    std::vector<StartVerdict> verdicts_;
};

}  // namespace

Result<std::vector<StartVerdict>> check_starts(const agentconfig::AgentConfig& config,
                                               const std::vector<agent::PluginBlock>& plugins,
                                               const std::vector<TaskToStart>& tasks) {
    std::string scratch = "/tmp/drover-migrate-XXXXXX";
    if (!::mkdtemp(scratch.data())) return Error::from_errno("create a directory in /tmp");
    auto verdicts = StartChecker(config, tasks, scratch).run(plugins);
    DROVER_CHECK(remove_tree(scratch));
    return verdicts;
}

Status check_driver_allowed(const agentconfig::Client& client, const std::string& driver) {
    const auto allowed = agent::list_option(client, "driver.allowlist");
    if ((allowed.empty() || std::ranges::count(allowed, driver) != 0) &&
        std::ranges::count(agent::denied_drivers(client), driver) == 0)
        return {};
    return make_error(Code::PermissionDenied, "allow the driver {:?} in client.options", driver);
}

}  // namespace drover::migrate
