// SPDX-License-Identifier: Apache-2.0
// gvisor: a driver that runs each task on gVisor's kernel. See docs/extending/container-driver.md.
#include <mutex>

#include "drover/config.h"
#include "drover/directory.h"
#include "drover/runtime_driver.h"
#include "drover/serve.h"

namespace sdk = drover::sdk;
using drover::Code, drover::Directory, drover::Error, drover::Result, drover::Status;

namespace {

constexpr char kRunsc[] = "/usr/bin/runsc";
constexpr int64_t kKernelBytes = 64 << 20;  // for gVisor itself, beyond the task's memory

// [config]
struct PluginConfig {
    std::string image_dir;  // Has one root file system per subdirectory.
    std::string state_dir;  // Stores the tasks' writable layers. If empty, the SDK uses a default.
};

struct TaskOptions {
    std::string image;  // A name in image_dir.
    std::string command;
    std::vector<std::string> args;
};
// [/config]

const auto plugin_schema = sdk::Schema<PluginConfig>()
                               .optional("image_dir", &PluginConfig::image_dir)
                               .optional("state_dir", &PluginConfig::state_dir);
const auto task_schema = sdk::Schema<TaskOptions>()
                             .required("image", &TaskOptions::image)
                             .required("command", &TaskOptions::command)
                             .optional("args", &TaskOptions::args);

// Returns the OCI runtime configuration. The init needs these capabilities to become the task's user.
std::string oci_config(const sdk::Sandbox& sandbox) {
    return fmt::format(R"({{
  "ociVersion": "1.0.2",
  "hostname": {0:?},
  "root": {{"path": {1:?}}},
  "process": {{"args": [{2:?}, {3:?}], "cwd": "/", "user": {{"uid": 0, "gid": 0}},
              "capabilities": {{"bounding": {4}, "effective": {4}, "permitted": {4}}}}},
  "mounts": [{{"destination": "/dev/shm", "type": "tmpfs", "options": ["mode=1777"]}}]
}})",
                       sandbox.hostname, sandbox.root, sandbox.command[0], sandbox.command[1],
                       R"(["CAP_SETUID", "CAP_SETGID", "CAP_SETPCAP"])");
}

class GvisorDriver final : public sdk::RuntimeDriver {
 public:
    std::string name() const override { return "gvisor"; }
    std::string version() const override { return "0.1.0"; }
    // [capabilities]
    sdk::Capabilities capabilities() const override {
        sdk::Capabilities able = RuntimeDriver::capabilities();
        able.isolation = drover::Isolation::Baseline;
        return able;
    }
    // [/capabilities]
    std::optional<sdk::HclSpec> config_schema() const override { return plugin_schema.spec(); }
    sdk::HclSpec task_config_schema() const override { return task_schema.spec(); }

    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override {
        DROVER_TRY(PluginConfig config, plugin_schema.decode(msgpack));
        configure(config.state_dir, agent);
        const std::lock_guard lock(mutex_);
        image_dir_ = std::move(config.image_dir);
        return {};
    }

    // [fingerprint]
    sdk::Fingerprint fingerprint() override {
        if (::access(kRunsc, X_OK) != 0)
            return {{}, sdk::Health::Undetected, "install the runsc package", ""};
        if (const Status usable = check_host(image_dir()); !usable)
            return {{}, sdk::Health::Unhealthy, usable.error().message(), ""};
        return {{{"driver.gvisor", {true, ""}}}, sdk::Health::Healthy, "Healthy", ""};
    }
    // [/fingerprint]

 private:
    // [payload]
    Result<sdk::Payload> payload(const sdk::TaskConfig& task) override {
        DROVER_TRY(TaskOptions options, task_schema.decode(task.msgpack_driver_config));
        DROVER_TRY(const std::string image, sdk::find_image_dir(image_dir(), options.image));
        options.args.insert(options.args.begin(), options.command);
        return sdk::Payload{.image = image, .command = options.args};
    }
    // [/payload]

    // [runtime]
    Status prepare_runtime(const sdk::TaskConfig& task, const sdk::Sandbox& sandbox,
                           sdk::ProcessSpec& runtime) override {
        if (!task.devices.empty())
            return Error(Code::InvalidArgument, "gVisor cannot pass devices to a task");
        DROVER_TRY(const Directory bundle, Directory::open(sandbox.dir));
        DROVER_CHECK(bundle.write("config.json", oci_config(sandbox), {}));
        runtime.command = kRunsc;
        runtime.args = {"--root=" + sandbox.dir,
                        "--log=" + sandbox.log_file,
                        "--ignore-cgroups",      // The runtime is in the task's cgroup already,
                        "--network=host",        // and in its network.
                        "--host-uds=create",     // The plugin reaches the init through a Unix socket.
                        "--file-access=shared",  // Templates and other tasks change files below the root.
                        "run",
                        sandbox.name};
        if (runtime.limits.memory_limit_bytes) *runtime.limits.memory_limit_bytes += kKernelBytes;
        return {};
    }
    // [/runtime]

    std::string image_dir() const {
        const std::lock_guard lock(mutex_);
        return image_dir_;
    }

    mutable std::mutex mutex_;
    std::string image_dir_;
};

}  // namespace

int main(int argc, char** argv) {
    return sdk::serve<GvisorDriver>(argc, argv);
}
