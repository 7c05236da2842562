// SPDX-License-Identifier: Apache-2.0
// Translates legacy driver settings in the `client` block into the drivers' `plugin` blocks.
#include <algorithm>

#include "base/strings.h"
#include "jobspec/agent_config.h"
#include "jobspec/driver_options.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

using agentconfig::AgentConfig;
using Fields = google::protobuf::Map<std::string, model::Value>;

bool configures(const std::string& label, const std::string& driver) {
    return label == driver || label == "drover-driver-" + driver;
}

Fields& config_of(const std::string& driver, AgentConfig& config) {
    auto& blocks = *config.mutable_plugin();
    auto block = std::find_if(blocks.begin(), blocks.end(),
                              [&](const auto& b) { return configures(b.name(), driver); });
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

model::Value driver_option_value(DriverOption::Type type, const std::string& text) {
    model::Value value;
    if (type == DriverOption::Bool)
        value.set_bool_value(text == "1" || to_lower(text) == "t" || to_lower(text) == "true");
    else if (type == DriverOption::String)
        value.set_string_value(text);
    else
        for (const auto& item : split(text, ','))
            value.mutable_list_value()->add_values()->set_string_value(item);
    return value;
}

// Without this, a job could evade the docker plugin's restrictions by naming the oci driver.
void inherit_docker_config(AgentConfig& config) {
    if (std::ranges::none_of(config.plugin(),
                             [](const auto& block) { return configures(block.name(), "docker"); }))
        return;
    const Fields docker = config_of("docker", config);
    for (const char* key : {"allow_caps", "allow_privileged", "allow_runtimes", "allowed_modes", "auth",
                            "disable_log_collection", "gc", "image_pull_timeout", "oom_score_adj",
                            "pids_limit", "pull_activity_timeout", "volumes"})
        if (const auto found = docker.find(key); found != docker.end())
            config_of("oci", config).insert({key, found->second});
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
    for (const auto& option : kDriverOptions) {
        const auto found = client.options().find(std::string(option.name));
        if (found == client.options().end() || found->second.empty()) continue;
        Fields* fields = &config_of(option.driver, config);
        if (option.block) fields = block_in(*fields, option.block);
        if (fields) fields->insert({option.key, driver_option_value(option.type, found->second)});
    }
    inherit_docker_config(config);
}

}  // namespace drover::jobspec
