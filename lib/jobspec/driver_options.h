// SPDX-License-Identifier: Apache-2.0
// The older client.options that stand for keys of a driver's `plugin` block.
#pragma once
#include <string_view>

namespace drover::jobspec {

struct DriverOption {
    enum Type { Bool, String, List };

    std::string_view name;
    Type type;
    const char* driver;
    const char* block;  // inside `config`; null for a key of `config` itself
    const char* key;
};

inline constexpr DriverOption kDriverOptions[] = {
    {"docker.auth.config", DriverOption::String, "docker", "auth", "config"},
    {"docker.auth.helper", DriverOption::String, "docker", "auth", "helper"},
    {"docker.caps.allowlist", DriverOption::List, "docker", nullptr, "allow_caps"},
    {"docker.cleanup.container", DriverOption::Bool, "docker", "gc", "container"},
    {"docker.cleanup.image", DriverOption::Bool, "docker", "gc", "image"},
    {"docker.cleanup.image.delay", DriverOption::String, "docker", "gc", "image_delay"},
    {"docker.endpoint", DriverOption::String, "docker", nullptr, "endpoint"},
    {"docker.nvidia_runtime", DriverOption::String, "docker", nullptr, "nvidia_runtime"},
    {"docker.privileged.enabled", DriverOption::Bool, "docker", nullptr, "allow_privileged"},
    {"docker.volumes.enabled", DriverOption::Bool, "docker", "volumes", "enabled"},
    {"docker.volumes.selinuxlabel", DriverOption::String, "docker", "volumes", "selinuxlabel"},
    {"driver.raw_exec.enable", DriverOption::Bool, "raw_exec", nullptr, "enabled"},
};

}  // namespace drover::jobspec
