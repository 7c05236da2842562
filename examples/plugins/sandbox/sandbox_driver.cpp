// SPDX-License-Identifier: Apache-2.0
// sandbox: runs a job's shell script in a container, so teams at any isolation level can use it.
#include <drover/config.h>
#include <drover/container.h>

namespace sdk = drover::sdk;

// [sandbox]
struct Script {
    std::string script;
};

int main(int argc, char** argv) {
    const auto schema = sdk::Schema<Script>().required("script", &Script::script);
    const auto command = [&](const sdk::TaskConfig& task) -> drover::Result<std::vector<std::string>> {
        DROVER_TRY(const Script config, schema.decode(task.msgpack_driver_config));
        return std::vector<std::string>{"/bin/sh", "-c", config.script};
    };
    return sdk::serve_container_driver(argc, argv, {"sandbox", "0.1.0", schema.spec(), command});
}
// [/sandbox]
