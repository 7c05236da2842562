// SPDX-License-Identifier: Apache-2.0
// lxc: a driver that runs each task in an LXC container. See docs/extending/container-driver.md.
#include <mutex>

#include "container.h"
#include "drover/config.h"
#include "drover/process_driver.h"
#include "drover/serve.h"
#include "helper.h"
#include "host.h"

namespace lxc {
namespace {

constexpr uint64_t kProcessesMax = 16'384;

// [config]
struct PluginConfig {
    std::string image_dir;    // Has one root file system per subdirectory. Without it, no task runs.
    bool allow_root = false;  // Lets jobs select user or group 0.
    std::string state_dir;    // Stores the containers. If empty, the SDK uses a default.
};

struct TaskOptions {
    std::string image;  // A name in image_dir.
    std::string command;
    std::vector<std::string> args;
    std::string work_dir = "/";
};
// [/config]

const auto plugin_schema = sdk::Schema<PluginConfig>()
                               .optional("image_dir", &PluginConfig::image_dir)
                               .optional("allow_root", &PluginConfig::allow_root)
                               .optional("state_dir", &PluginConfig::state_dir);
const auto task_schema = sdk::Schema<TaskOptions>()
                             .required("image", &TaskOptions::image)
                             .required("command", &TaskOptions::command)
                             .optional("args", &TaskOptions::args)
                             .optional("work_dir", &TaskOptions::work_dir);

std::vector<std::string> helper_env(const sdk::TaskConfig& task, const Container& container,
                                    const sdk::ProcessUser& user, const std::string& work_dir) {
    std::vector<std::string> env = {kDefaultPath};
    const auto set = [&](const std::string& name, const std::string& value) {
        env.push_back(name + "=" + value);
    };
    set(kPathVariable, container.lxcpath());
    set(kNameVariable, container.name());
    set(kUidVariable, std::to_string(user.uid));
    set(kGidVariable, std::to_string(user.gid));
    set(kWorkDirVariable, "/" + work_dir.substr(work_dir.starts_with('/') ? 1 : 0));
    for (const auto& [name, value] : task.env) set(kTaskEnvPrefix + name, value);
    if (!task.env.contains("PATH")) env.push_back(std::string(kTaskEnvPrefix) + kDefaultPath);
    return env;
}

class LxcDriver final : public sdk::ProcessDriver {
 public:
    std::string name() const override { return "lxc"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        sdk::Capabilities able;
        able.send_signals = true;
        able.exec = true;
        able.accepts_mounts = true;
        able.fs_isolation = sdk::FsIsolation::Image;
        able.network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group};
        return able;
    }
    std::optional<sdk::HclSpec> config_schema() const override { return plugin_schema.spec(); }
    sdk::HclSpec task_config_schema() const override { return task_schema.spec(); }

    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override {
        DROVER_TRY(PluginConfig config, plugin_schema.decode(msgpack));
        configure(config.state_dir, agent);
        std::lock_guard lock(mutex_);
        config_ = std::move(config);
        return {};
    }

    sdk::Fingerprint fingerprint() override {
        sdk::Fingerprint now;
        const auto installed = lxc_version();
        if (!installed) {
            now.health = sdk::Health::Undetected;
            now.description = installed.error().message();
            return now;
        }
        const Status usable = check_host(plugin_config().image_dir, state_dir(), context().cgroup_parent);
        now.health = usable ? sdk::Health::Healthy : sdk::Health::Unhealthy;
        now.description = usable ? "Healthy" : usable.error().message();
        now.attributes["driver.lxc.version"] = {*installed, ""};
        if (usable) now.attributes["driver.lxc"] = {true, ""};
        return now;
    }

 protected:
    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& task) override {
        const PluginConfig config = plugin_config();
        DROVER_TRY(const TaskOptions options, task_schema.decode(task.msgpack_driver_config));
        DROVER_CHECK(check_host(config.image_dir, state_dir(), context().cgroup_parent));
        DROVER_TRY(const std::string image, find_image(config.image_dir, options.image));
        DROVER_TRY(const sdk::ProcessUser user, find_image_user(image, task.user));
        if ((user.uid == 0 || user.gid == 0) && !config.allow_root)
            return make_error(Code::PermissionDenied,
                              "user: {:?} has user or group ID 0, which needs the plugin option allow_root",
                              task.user);

        // [prepare]
        sdk::ProcessSpec spec = process_spec(task);
        const Container container(state_dir(), task.id);
        DROVER_CHECK(container.create(task, image, spec.cgroup));

        spec.command = container.file(kHelperFile);
        DROVER_TRY(spec.args, attachment_args(task));
        spec.args.insert(spec.args.begin(), "launch");
        spec.args.insert(spec.args.end(), {"--", options.command});
        spec.args.insert(spec.args.end(), options.args.begin(), options.args.end());
        spec.env = helper_env(task, container, user, options.work_dir);
        spec.work_dir = container.dir();
        spec.pid_file = container.file(kPidFile);  // Selects launcher mode.
        spec.network_namespace.clear();            // Only the container joins it, not LXC's monitor.
        spec.limits.pids_max = kProcessesMax;
        spec.oom_cgroups = {spec.cgroup + kContainerCgroup, spec.cgroup + kMonitorCgroup};
        return spec;
        // [/prepare]
    }

    Error explain(Error error, const std::string& task_id) override {
        const std::string reason = Container(state_dir(), task_id).launch_error();
        return reason.empty() ? error : Error(error.code(), reason, error.retry());
    }

    Status cleanup(const std::string& task_id) override { return Container(state_dir(), task_id).remove(); }

    // [exec]
    Result<sdk::ExecProgram> exec_program(const sdk::ProcessTask& task,
                                          const sdk::ExecRequest& request) override {
        DROVER_TRY(sdk::ExecProgram program, task.exec_program(request.command));
        program.args.insert(program.args.begin(), {"exec", program.command});
        program.command = Container(state_dir(), task.id()).file(kHelperFile);
        program.cgroup += kMonitorCgroup;  // With cgroup v2, only a leaf can have processes.
        program.network_namespace.clear();
        return program;
    }
    // [/exec]

 private:
    PluginConfig plugin_config() const {
        std::lock_guard lock(mutex_);
        return config_;
    }

    mutable std::mutex mutex_;
    PluginConfig config_;
};

}  // namespace
}  // namespace lxc

int main(int argc, char** argv) {
    return drover::sdk::serve<lxc::LxcDriver>(argc, argv);
}
