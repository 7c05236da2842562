// SPDX-License-Identifier: Apache-2.0
// Translates legacy driver settings in the `client` block into the drivers' `plugin` blocks.
#include <algorithm>

#include "base/strings.h"
#include "jobspec/agent_config.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

using agentconfig::AgentConfig;
using Fields = google::protobuf::Map<std::string, model::Value>;

Fields& config_of(const std::string& driver, AgentConfig& config) {
    auto& blocks = *config.mutable_plugin();
    auto block = std::find_if(blocks.begin(), blocks.end(), [&](const auto& b) {
        return b.name() == driver || b.name() == "drover-driver-" + driver;
    });
    auto& found = block != blocks.end() ? *block : *config.add_plugin();
    if (found.name().empty()) found.set_name(driver);
    return *found.mutable_config()->mutable_fields();
}

// Returns the fields of a nested block, which the parser stores as a one-element list. Returns null if the
// value is not a block; the plugin reports that error.
Fields* block_in(Fields& fields, const std::string& name) {
    model::Value* value = &fields[name];
    if (value->list_value().values_size() == 1) value = value->mutable_list_value()->mutable_values(0);
    if (value->kind_case() != model::Value::KIND_NOT_SET && !value->has_map_value()) return nullptr;
    return value->mutable_map_value()->mutable_fields();
}

}  // namespace

void complete_plugin_blocks(AgentConfig& config) {
    const auto& client = config.client();
    if (!client.chroot_env().empty()) {
        model::Value paths;
        for (const auto& [source, destination] : client.chroot_env())
            (*paths.mutable_map_value()->mutable_fields())[source].set_string_value(destination);
        for (const char* driver : {"exec", "java"}) config_of(driver, config).insert({"chroot_env", paths});
    }
    const auto bool_option = [&client](const char* option) -> std::optional<model::Value> {
        const auto found = client.options().find(option);
        if (found == client.options().end()) return std::nullopt;
        model::Value on;
        on.set_bool_value(found->second == "1" || to_upper(found->second) == "TRUE");
        return on;
    };
    if (const auto enabled = bool_option("driver.raw_exec.enable"))
        config_of("raw_exec", config).insert({"enabled", *enabled});
    if (const auto enabled = bool_option("docker.volumes.enabled"))
        if (Fields* volumes = block_in(config_of("docker", config), "volumes"))
            volumes->insert({"enabled", *enabled});
    if (const auto caps = client.options().find("docker.caps.allowlist");
        caps != client.options().end() && !caps->second.empty()) {
        model::Value names;
        for (const auto& name : split(caps->second, ','))
            names.mutable_list_value()->add_values()->set_string_value(name);
        config_of("docker", config).insert({"allow_caps", names});
    }
}

}  // namespace drover::jobspec
