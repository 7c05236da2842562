// SPDX-License-Identifier: Apache-2.0
#include "drivers/raw_exec/raw_exec_driver.h"

#include "base/files.h"
#include "base/strings.h"
#include "cgroup/controllers.h"
#include "drivers/common/command_path.h"
#include "drivers/common/device_access.h"
#include "drivers/common/limits.h"
#include "drivers/common/users.h"

namespace drover::drivers {
namespace {

// The task's group below one that the job names, from the hierarchy's root or with the path of its mount
// point; "" when it names none.
std::string below(std::string base, const std::string& mount_point, const std::string& task_id) {
    if (starts_with(base, mount_point + "/")) base.erase(0, mount_point.size());
    while (starts_with(base, "/")) base.erase(0, 1);
    return base.empty() ? "" : join_path(base, sdk::task_dir_name(task_id));
}

// The group that the job names must be there: nobody would remove what was made for it.
Status check_parent(const std::string& group_dir) {
    const std::string parent = group_dir.substr(0, group_dir.rfind('/'));
    if (path_exists(parent)) return {};  // trusted path: existence check only
    return make_error(Code::NotFound, "the cgroup {} does not exist", parent);
}

// Where the task's group is: the job's own choice, for all or (v1) for single controllers, or ours.
Status place_group(const RawExecTaskConfig& config, const std::string& ours, sdk::ProcessSpec& spec) {
    spec.cgroup = ours;
    if (ours.empty()) return {};
    const cgroup::Layout& layout = cgroup::mounted();
    if (layout.version == cgroup::Version::V2) {
        std::string path = below(config.cgroup_v2_override, layout.root2, spec.task_id);
        if (path.empty()) return {};
        spec.cgroup = std::move(path);
        DROVER_TRY(auto group, cgroup::Cgroup::open(spec.cgroup));
        return check_parent(group.unified_dir()).context("cgroup_v2_override");
    }
    for (const auto& [controller, base] : config.cgroup_v1_override) {
        const std::string* root = layout.hierarchy(controller);
        std::string path = below(base, root ? *root : "", spec.task_id);
        if (path.empty())
            return make_error(Code::InvalidArgument, "cgroup_v1_override: {}: expected a path, found \"{}\"",
                              controller, base);
        spec.cgroup_overrides.emplace(controller, std::move(path));
    }
    auto group = cgroup::Cgroup::open(spec.cgroup, layout, spec.cgroup_overrides);
    if (!group) return std::move(group).error().context("cgroup_v1_override");
    for (const auto& [controller, path] : spec.cgroup_overrides)
        DROVER_CHECK(check_parent(group->dir(controller)).context("cgroup_v1_override"));
    return {};
}

}  // namespace

sdk::Capabilities RawExecDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = sdk::FsIsolation::None,
            .network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group},
            .must_create_network = false,
            .accepts_mounts = false,
            .disable_log_collection = false,
            .dynamic_workload_users = false};
}

std::optional<sdk::HclSpec> RawExecDriver::config_schema() const { return raw_exec_plugin_schema().spec(); }
sdk::HclSpec RawExecDriver::task_config_schema() const { return raw_exec_task_schema().spec(); }

Status RawExecDriver::set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) {
    DROVER_TRY(RawExecPluginConfig config, raw_exec_plugin_schema().decode(msgpack));
    DROVER_CHECK(DeniedIds::parse(config.denied_host_uids, config.denied_host_gids));
    configure(config.state_dir, agent);
    std::lock_guard lock(mutex_);
    config_ = std::move(config);
    return {};
}

RawExecPluginConfig RawExecDriver::config() const {
    std::lock_guard lock(mutex_);
    return config_;
}

sdk::Fingerprint RawExecDriver::fingerprint() {
    if (!config().enabled)
        return {.attributes = {},
                .health = sdk::Health::Undetected,
                .description = "disabled: needs enabled = true in the config of plugin \"raw_exec\"",
                .error = ""};
    if (config().pids_limit > 0) {
        if (task_cgroup("").empty()) return cannot_start_tasks("the plugin's pids_limit requires cgroups");
        if (const auto usable = cgroup::require_controllers({"pids"}); !usable)
            return cannot_start_tasks("the plugin has a pids_limit, but " + usable.error().message());
    }
    return {.attributes = {{"driver.raw_exec", {true, ""}}},
            .health = sdk::Health::Healthy,
            .description = "Healthy",
            .error = ""};
}

Status RawExecDriver::check_start(const sdk::TaskConfig& task) {
    DROVER_CHECK(prepare(task));
    return {};
}

Result<sdk::ProcessSpec> RawExecDriver::prepare(const sdk::TaskConfig& task) {
    const RawExecPluginConfig plugin = this->config();
    if (!plugin.enabled) {
        return make_error(Code::FailedPrecondition,
                          "raw_exec is disabled: set enabled = true in the agent's plugin \"raw_exec\" config");
    }
    DROVER_TRY(RawExecTaskConfig config, raw_exec_task_schema().decode(task.msgpack_driver_config));
    sdk::ProcessSpec spec;
    spec.task_id = task.id;
    spec.work_dir = config.work_dir.empty() ? task.task_dir() : config.work_dir;
    if (spec.work_dir[0] != '/')
        return make_error(Code::InvalidArgument, "work_dir: must be an absolute path, found \"{}\"", spec.work_dir);
    if (!path_exists(spec.work_dir))  // trusted path: existence check only
        return make_error(Code::NotFound, "work_dir: \"{}\" does not exist", spec.work_dir);
    spec.args = config.args;
    for (const auto& [key, value] : task.env)
        if (!matches_any(plugin.denied_envvars, key) && !matches_any(config.denied_envvars, key))
            spec.env.push_back(key + "=" + value);
    spec.stdout_path = task.stdout_path;
    spec.stderr_path = task.stderr_path;
    DROVER_TRY(DeniedIds denied, DeniedIds::parse(plugin.denied_host_uids, plugin.denied_host_gids));
    if (!task.user.empty()) {
        DROVER_TRY(spec.user, task_user(task));
    }
    const sdk::ProcessUser runs_as =
        spec.user.value_or(sdk::ProcessUser{.uid = ::geteuid(), .gid = ::getegid(), .groups = {}});
    DROVER_CHECK(denied.check(task.user.empty() ? "the agent's own" : task.user, runs_as));
    for (const auto& device : task.devices) {  // such as the group `render`, but never `root` or `disk`
        const auto node = spec.user && ::geteuid() == 0 ? closed_node(device.host_path) : std::nullopt;
        if (!node || node->st_gid == 0 || !S_ISCHR(node->st_mode)) continue;
        spec.user->groups.push_back(node->st_gid);
        if (!denied.check(task.user, *spec.user)) spec.user->groups.pop_back();
    }
    auto path = task.env.find("PATH");
    const std::string local = join_path(task.task_dir(), "local");
    DROVER_TRY(spec.command, find_command(config.command, local, task.task_dir(),
                                          path == task.env.end() ? kDefaultPath : path->second, {{"/", ""}},
                                          runs_as.uid, local));
    if (task.network_isolation && task.network_isolation->mode == sdk::NetworkMode::Group)
        spec.network_namespace = task.network_isolation->path;
    DROVER_TRY(spec.rlimits, parse_ulimits(config.ulimit));
    if (config.oom_score_adj) spec.oom_score_adj = *config.oom_score_adj;
    const std::string own_group = task_cgroup(task.id);
    DROVER_CHECK(place_group(config, own_group, spec));
    DROVER_TRY(auto pids_max, pids_limit(config.pids_limit, plugin.pids_limit));
    if (spec.cgroup.empty()) {
        if (!config.enforce_limits && !pids_max) return spec;
        return make_error(Code::FailedPrecondition, "enforce_limits and pids_limit require cgroups");
    }
    spec.limits = config.enforce_limits ? resource_limits(task.resources) : cpuset_limits(task.resources);
    if (spec.cgroup != own_group || spec.cgroup_overrides.contains("cpuset"))  // the job has chosen a group
        spec.limits.cpuset_cpus = task.resources.linux_resources.cpuset_cpus;
    // A weight limits nothing on an idle host. Without one, the task would outweigh smaller tasks.
    if (cgroup::require_controllers({"cpu"}))
        spec.limits.cpu_shares = resource_limits(task.resources).cpu_shares;
    spec.limits.pids_max = pids_max;
    return spec;
}

}  // namespace drover::drivers
