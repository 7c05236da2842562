// SPDX-License-Identifier: Apache-2.0
// @NAME@: a driver whose tasks are local processes. sdk::ProcessDriver provides logs, limits, statistics,
// signals, exec and crash recovery. Start with prepare(), which turns a task's config into a process.
//
// Tasks and exec commands run on the host, unconfined, so only privileged namespaces can use this driver. To
// start tasks through a container runtime, derive from sdk::RuntimeDriver (drover/runtime_driver.h) instead.
#include "drover/config.h"
#include "drover/process_driver.h"
#include "drover/serve.h"

namespace sdk = drover::sdk;
using drover::Result, drover::Status;

// The agent's block: plugin "drover-driver-@NAME@" { config { } }
struct PluginConfig {
    std::string state_dir;  // stores task state; if empty, the SDK uses a default
};
const auto plugin_schema = sdk::Schema<PluginConfig>().optional("state_dir", &PluginConfig::state_dir);

// A task's block: config { }
struct TaskConfig {
    std::string command;
    std::vector<std::string> args;
};
const auto task_schema =
    sdk::Schema<TaskConfig>().required("command", &TaskConfig::command).optional("args", &TaskConfig::args);

class Plugin final : public sdk::ProcessDriver {
 public:
    std::string name() const override { return "@NAME@"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        sdk::Capabilities able;
        able.send_signals = true;
        able.exec = true;
        able.accepts_mounts = false;  // tasks use the machine's file system
        return able;
    }
    std::optional<sdk::HclSpec> config_schema() const override { return plugin_schema.spec(); }
    sdk::HclSpec task_config_schema() const override { return task_schema.spec(); }

    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override {
        DROVER_TRY(PluginConfig config, plugin_schema.decode(msgpack));
        configure(config.state_dir, agent);
        return {};
    }

    // Reports whether tasks can run here. Use Undetected if the machine lacks something that they need.
    sdk::Fingerprint fingerprint() override {
        sdk::Fingerprint now;
        now.health = sdk::Health::Healthy;
        now.description = "Healthy";
        now.attributes["driver.@NAME@"] = {true, ""};
        return now;
    }

 protected:
    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& task) override {
        DROVER_TRY(TaskConfig config, task_schema.decode(task.msgpack_driver_config));
        sdk::ProcessSpec spec = process_spec(task);  // has the job's environment
        spec.command = config.command;
        spec.args = config.args;
        return spec;
    }

    // Runs the command on the host, with the user and environment of the process above.
    Result<sdk::ExecProgram> exec_program(const sdk::ProcessTask& task,
                                          const sdk::ExecRequest& request) override {
        return task.exec_program(request.command);
    }
};

int main(int argc, char** argv) {
    return sdk::serve<Plugin>(argc, argv);
}
