// SPDX-License-Identifier: Apache-2.0
// interpreter: runs a job's script in a container, with a static interpreter that the operator provides.
#include <unistd.h>

#include <mutex>

#include "drover/config.h"
#include "drover/container.h"

namespace sdk = drover::sdk;
using drover::Result, drover::Status;

struct PluginConfig {
    std::string program = "/opt/interpreter/sh";
};
struct Script {
    std::string script;
};

int main(int argc, char** argv) {
    const auto plugin_schema = sdk::Schema<PluginConfig>().optional("program", &PluginConfig::program);
    const auto task_schema = sdk::Schema<Script>().required("script", &Script::script);
    std::mutex mutex;
    PluginConfig config;
    const auto program = [&] {
        const std::lock_guard lock(mutex);
        return config.program;
    };

    const auto command = [&](const sdk::TaskConfig& task) -> Result<std::vector<std::string>> {
        DROVER_TRY(const Script options, task_schema.decode(task.msgpack_driver_config));
        return std::vector<std::string>{"/usr/lib/interpreter/sh", "-c", options.script};
    };
    // [hooks]
    sdk::ContainerPlugin plugin{"interpreter", "0.1.0", task_schema.spec(), command};
    plugin.config_schema = plugin_schema.spec();
    plugin.set_config = [&](std::string_view msgpack) -> Status {
        const std::lock_guard lock(mutex);
        DROVER_TRY(config, plugin_schema.decode(msgpack));
        return {};
    };
    plugin.fingerprint = [&]() -> sdk::Fingerprint {
        if (::access(program().c_str(), X_OK) == 0) return {{}, sdk::Health::Healthy, "Healthy", ""};
        return {{}, sdk::Health::Undetected, program() + " is not installed", ""};
    };
    plugin.mounts = [&](const sdk::TaskConfig& /*task*/) -> Result<std::vector<sdk::Mount>> {
        sdk::Mount mount;
        mount.host_path = program();
        mount.task_path = "/usr/lib/interpreter/sh";
        mount.read_only = true;
        return std::vector{mount};
    };
    // [/hooks]
    return sdk::serve_container_driver(argc, argv, plugin);
}
