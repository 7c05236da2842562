// SPDX-License-Identifier: Apache-2.0
// Lists the task config options that only a Docker daemon implements. Job validation, the scheduler and the
// oci driver all use this list.
#pragma once
#include <algorithm>
#include <array>
#include <string_view>

namespace drover {

struct DaemonOption {
    std::string_view key;                           // a path such as "mount.type"
    std::array<std::string_view, 8> portable = {};  // the values that work without a daemon
};

inline constexpr auto kDaemonOptions = std::to_array<DaemonOption>({
    {"advertise_ipv6_address", {"false"}},
    {"interactive", {"false"}},
    {"ipc_mode", {"host", "private"}},
    {"ipv4_address"},
    {"ipv6_address"},
    {"logging.driver", {"json-file", "local"}},
    {"logging.type", {"json-file", "local"}},
    {"mount.type", {"bind", "tmpfs", "volume"}},
    {"mount.volume_options.driver_config.name", {"local"}},
    {"mount.volume_options.driver_config.options"},
    {"mounts.type", {"bind", "tmpfs", "volume"}},
    {"mounts.volume_options.driver_config.name", {"local"}},
    {"mounts.volume_options.driver_config.options"},
    {"network_aliases"},
    {"network_mode", {"bridge", "default", "host", "none"}},
    {"pid_mode", {"host", "private"}},
    {"runtime", {"nvidia", "runc"}},
    {"security_opt",
     {"apparmor=unconfined", "label=disable", "no-new-privileges", "no-new-privileges:true",
      "no-new-privileges=true", "seccomp:unconfined", "seccomp=unconfined"}},
    {"storage_opt"},
    {"tty", {"false"}},
    {"volume_driver", {"local"}},
});

// Returns true if only a daemon implements this value. For a list or map, call it with each element.
constexpr bool needs_docker_daemon(std::string_view key, std::string_view value) {
    const auto* option = std::ranges::find(kDaemonOptions, key, &DaemonOption::key);
    return option != kDaemonOptions.end() && !value.empty() &&
           std::ranges::find(option->portable, value) == option->portable.end();
}

// Returns true if a bind mount of this host path gives a task the daemon's API.
constexpr bool is_docker_socket(std::string_view path) {
    return path == "/var/run/docker.sock" || path == "/run/docker.sock";
}

}  // namespace drover
