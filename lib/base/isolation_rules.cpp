// SPDX-License-Identifier: Apache-2.0
#include "base/isolation_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/strings.h"

namespace drover {
namespace {

enum DriverSet : unsigned { kExecOrJava = 1, kDockerOnly = 2, kOciOnly = 4, kImageDrivers = 6 };

struct OptionRule {
    unsigned drivers;
    std::string_view key;      // also covers the keys below it
    std::string_view allowed;  // values in lower case, separated by spaces
    std::string_view fix;
    Isolation from = Isolation::Baseline;
};

constexpr std::string_view kRemoveOption = "remove it";
constexpr std::string_view kUseVolume = "use the allocation's directories, or a volume block";

constexpr auto kOptionRules = std::to_array<OptionRule>({
    {kExecOrJava, "cap_add", "net_bind_service", "remove it, or run the task from an image"},
    {kImageDrivers, "cap_add",
     "audit_write chown dac_override fowner fsetid kill mknod net_bind_service setfcap setgid setpcap setuid "
     "sys_chroot",
     "remove it; only the default capabilities are available"},
    {kExecOrJava | kImageDrivers, "ipc_mode", "private shareable none", kRemoveOption},
    {kExecOrJava | kImageDrivers, "pid_mode", "private", kRemoveOption},
    {kExecOrJava | kImageDrivers, "ulimit.nice", "", kRemoveOption},
    {kExecOrJava | kImageDrivers, "ulimit.rtprio", "", kRemoveOption},
    {kImageDrivers, "cpuset_cpus", "", "reserve cores with resources.cores"},
    {kImageDrivers, "devices", "", "request devices with a device block"},
    {kDockerOnly, "load", "", "push the image to a registry; loading it would replace other teams' tags"},
    {kImageDrivers, "logging.driver", "json-file local", kRemoveOption},
    {kImageDrivers, "logging.type", "json-file local", kRemoveOption},
    {kImageDrivers, "mac_address", "", kRemoveOption},
    {kImageDrivers, "memory_hard_limit", "", "set resources.memory_max"},
    {kImageDrivers, "mount.bind_options.propagation", "private rprivate slave rslave", kRemoveOption},
    {kImageDrivers, "mount.type", "bind tmpfs", kUseVolume},
    {kImageDrivers, "network_mode", "bridge default host none", "use the group's network block"},
    {kImageDrivers, "privileged", "", kRemoveOption},
    {kImageDrivers, "security_opt", "no-new-privileges no-new-privileges:true no-new-privileges=true",
     kRemoveOption},
    {kImageDrivers, "userns_mode", "", kRemoveOption},
    {kImageDrivers, "uts_mode", "private", kRemoveOption},
    {kImageDrivers, "volume_driver", "", kUseVolume},
    {kImageDrivers, "network_mode", "", "use the group's network block", Isolation::Restricted},
    {kImageDrivers, "sysctl", "", kRemoveOption, Isolation::Restricted},
});

unsigned driver_set(std::string_view driver) {
    if (driver == "exec" || driver == "java") return kExecOrJava;
    if (driver == "docker") return kDockerOnly;
    return driver == "oci" ? kOciOnly : 0U;
}

bool is_allowed_value(const OptionRule& rule, std::string value) {
    if (rule.key == "cap_add" && value.starts_with("cap_")) value.erase(0, 4);
    return std::ranges::count(split(rule.allowed, ' '), value) > 0;
}

// Checks the options whose refused values no list can express.
std::string_view fix_for_pattern(unsigned driver, std::string_view key, std::string_view value) {
    if ((driver & kImageDrivers) == 0) return {};
    if ((key == "volumes" || key == "mount.source") && value.starts_with('/')) return kUseVolume;
    if (key == "oom_score_adj" && value.starts_with('-')) return "use a score of 0 or more";
    return {};
}

// QEMU's other flags can name the host's files, devices and sockets.
std::string_view fix_for_qemu(std::string_view key, std::string_view value) {
    if (key != "args" || !value.starts_with('-')) return {};
    if (value.starts_with("--")) value.remove_prefix(1);
    const bool allowed = value == "-cpu" || value == "-no-reboot" || value == "-smp" || value == "-snapshot";
    return allowed ? "" : "use only -cpu, -no-reboot, -smp and -snapshot";
}

std::string_view fix_for_option(Isolation level, std::string_view driver, std::string key,
                                std::string_view value) {
    if (driver == "qemu") return fix_for_qemu(key, value);
    if (key.starts_with("mounts.")) key.erase(5, 1);
    const bool is_zero = value == "0" || value == "false";
    for (const auto& rule : kOptionRules) {
        if (level < rule.from || (rule.drivers & driver_set(driver)) == 0) continue;
        if (!key.starts_with(rule.key) || (key.size() > rule.key.size() && key[rule.key.size()] != '.'))
            continue;
        // Where 0 is a name or a CPU, it is not the option's default.
        if (is_zero && (key == "memory_hard_limit" || key == "privileged" || key.starts_with("ulimit.")))
            continue;
        if (!is_allowed_value(rule, to_lower(value))) return rule.fix;
    }
    return fix_for_pattern(driver_set(driver), key, value);
}

}  // namespace

std::string isolation_refusal(std::string_view setting, Isolation level, std::string_view fix) {
    return fmt::format("{} is not allowed at isolation level {}: {}", setting, isolation_name(level), fix);
}

std::string refuse_option(Isolation level, std::string_view driver, std::string_view key,
                          std::string_view value) {
    constexpr size_t kShownBytesMax = 200;
    if (level == Isolation::Privileged || value.empty()) return {};
    const auto fix = fix_for_option(level, driver, to_lower(key), value);
    if (fix.empty()) return {};
    return isolation_refusal(fmt::format("config.{} = {:?}", key, value.substr(0, kShownBytesMax)), level,
                             fix);
}

}  // namespace drover
