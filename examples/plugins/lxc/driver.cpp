// SPDX-License-Identifier: Apache-2.0
// lxc: a driver that runs each task in an LXC container. See docs/extending/container-driver.md.
#include <unistd.h>

#include <mutex>

#include "container.h"
#include "drover/config.h"
#include "drover/serve.h"

namespace lxc {
namespace {

constexpr char kLxcStart[] = "/usr/bin/lxc-start";
constexpr int64_t kVersionTimeoutNs = 30'000'000'000;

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

const auto plugin_schema = sdk::Schema<PluginConfig>()
                               .optional("image_dir", &PluginConfig::image_dir)
                               .optional("allow_root", &PluginConfig::allow_root)
                               .optional("state_dir", &PluginConfig::state_dir);
const auto task_schema = sdk::Schema<TaskOptions>()
                             .required("image", &TaskOptions::image)
                             .required("command", &TaskOptions::command)
                             .optional("args", &TaskOptions::args)
                             .optional("work_dir", &TaskOptions::work_dir);

Result<std::string> lxc_version() {
    sdk::ExecProgram program;
    program.command = kLxcStart;
    program.args = {"--version"};
    const auto output = sdk::run_exec_captured(program, kVersionTimeoutNs);
    if (!output) return Error(Code::NotFound, output.error().message() + "; install the lxc package");
    const std::string version = output->stdout_bytes.substr(0, output->stdout_bytes.find('\n'));
    if (std::atoi(version.c_str()) < 5)
        return Error(Code::NotFound,
                     fmt::format("lxc-start --version printed {:?}; install LXC 5 or later", version));
    return version;
}

class LxcDriver final : public sdk::RuntimeDriver {
 public:
    std::string name() const override { return "lxc"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        sdk::Capabilities able = RuntimeDriver::capabilities();
        able.host_users = false;  // payload() looks users up in the image.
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
        Status usable = check_host(plugin_config().image_dir);
        if (usable) usable = check_cgroups();
        now.health = usable ? sdk::Health::Healthy : sdk::Health::Unhealthy;
        now.description = usable ? "Healthy" : usable.error().message();
        now.attributes["driver.lxc.version"] = {*installed, ""};
        if (usable) now.attributes["driver.lxc"] = {true, ""};
        return now;
    }

 private:
    Result<sdk::Payload> payload(const sdk::TaskConfig& task) override {
        const PluginConfig config = plugin_config();
        DROVER_TRY(TaskOptions options, task_schema.decode(task.msgpack_driver_config));
        DROVER_TRY(const std::string image, sdk::find_image_dir(config.image_dir, options.image));
        DROVER_TRY(const sdk::ProcessUser user, find_image_user(image, task.user));
        if ((user.uid == 0 || user.gid == 0) && !config.allow_root)
            return make_error(Code::PermissionDenied,
                              "user: {:?} has user or group ID 0, which needs the plugin option allow_root",
                              task.user);
        options.args.insert(options.args.begin(), options.command);
        return sdk::Payload{
            .image = image, .command = options.args, .work_dir = options.work_dir, .user = user};
    }

    Status prepare_runtime(const sdk::TaskConfig& task, const sdk::Sandbox& sandbox,
                           sdk::ProcessSpec& runtime) override {
        DROVER_CHECK(check_cgroups());
        DROVER_CHECK(write_config(task, sandbox, runtime.cgroup));
        runtime.command = kLxcStart;
        runtime.args = {"--foreground",
                        "--quiet",
                        "--lxcpath=" + state_dir(),
                        "--name=" + sandbox.name,
                        "--rcfile=" + sandbox.dir + "/config",
                        "--logfile=" + sandbox.log_file,
                        "--"};
        runtime.args.insert(runtime.args.end(), sandbox.command.begin(), sandbox.command.end());
        runtime.network_namespace.clear();  // Only the container joins it, not LXC's monitor.
        return {};
    }

    Status cleanup_runtime(const sdk::Sandbox& sandbox) override {
        ::unlink(("/run/lxc/lock" + state_dir() + "/." + sandbox.name).c_str());  // LXC never removes it.
        return {};
    }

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
