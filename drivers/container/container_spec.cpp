// SPDX-License-Identifier: Apache-2.0
#include "drivers/container/container_spec.h"

#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "drivers/bundle/capabilities.h"
#include "drivers/common/command_path.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"
#include "drivers/container/container_devices.h"

namespace drover::drivers {
namespace {

constexpr int64_t kMiB = 1 << 20;
constexpr int64_t kMemoryMinMb = 6;
constexpr int64_t kQuotaMinUs = 1000;       // the kernel's
constexpr int64_t kCpuSharesMax = 262'144;  // also; runc refuses what the kernel has cut

Status add_memory(const sdk::TaskConfig& task, const DockerTaskConfig& config, ContainerSpec& spec) {
    const int64_t reserved = task.resources.memory_mb;
    const int64_t limit = std::max({reserved, task.resources.memory_max_mb, config.memory_hard_limit});
    if (limit <= 0) return {};
    if (reserved < kMemoryMinMb)
        return invalid(
            fmt::format("memory: docker needs at least {} MB, found {} MB", kMemoryMinMb, reserved));
    if (task.resources.memory_max_mb < 0) {  // no hard limit, whatever memory_hard_limit says
        spec.memory_reservation_bytes = reserved * kMiB;
        return {};
    }
    if (config.memory_hard_limit != 0 && config.memory_hard_limit < reserved)
        return invalid(
            fmt::format("memory_hard_limit: must be at least the task's memory ({} MB), found {} MB",
                        reserved, config.memory_hard_limit));
    spec.memory_bytes = limit * kMiB;
    if (limit != reserved) spec.memory_reservation_bytes = reserved * kMiB;
    return {};
}

Status add_cpu(const sdk::TaskConfig& task, const DockerTaskConfig& config, const ContainerFacts& facts,
               ContainerSpec& spec) {
    spec.cpu_shares = std::clamp<int64_t>(task.resources.cpu_mhz, 2, kCpuSharesMax);
    // Reserved cores are the scheduler's decision, a list in the job is a wish.
    const auto& given = task.resources.linux_resources;
    for (const auto* cpus : {&given.shared_cpus, &config.cpuset_cpus, &given.cpuset_cpus})
        if (!cpus->empty()) spec.cpuset_cpus = *cpus;
    if (!config.cpu_hard_limit) return {};
    if (config.cpu_cfs_period < kQuotaMinUs || config.cpu_cfs_period > 1'000'000)
        return invalid(
            fmt::format("cpu_cfs_period: expected 1000 to 1000000, found {}", config.cpu_cfs_period));
    const double fraction = task.resources.linux_resources.compute_fraction;
    spec.cpu_period_us = config.cpu_cfs_period;
    spec.cpu_quota_us = std::max<int64_t>(
        kQuotaMinUs,
        static_cast<int64_t>(fraction * static_cast<double>(config.cpu_cfs_period * facts.cores)));
    return {};
}

Status add_pids(const DockerTaskConfig& config, const DockerPluginConfig& plugin, ContainerSpec& spec) {
    if (plugin.pids_limit > 0 && config.pids_limit > plugin.pids_limit)
        return invalid(fmt::format("pids_limit: the agent allows at most {}, found {}", plugin.pids_limit,
                                   config.pids_limit));
    const int64_t limit = config.pids_limit > 0 ? config.pids_limit : plugin.pids_limit;
    if (limit > 0) spec.pids_limit = limit;
    return {};
}

// The job chooses the path, so it may be a FIFO or a device.
Result<std::string> read_seccomp_file(const std::string& path) {
    DROVER_TRY(const std::string resolved, real_path(path));
    DROVER_TRY(const auto file, find_resolved(resolved));
    return file.read(1 << 20);
}

// Checks the options that reach the host unless the operator restricts them.
Status check_host_access(const DockerTaskConfig& config, const DockerPluginConfig& plugin) {
    const DockerAllowedModes& allowed = *plugin.allowed_modes;
    const auto check = [&](std::string_view list, const auto& patterns, const std::string& value) -> Status {
        // "/dev/dri/*" must not match "/dev/dri/../sda".
        if (!patterns || (matches_any(*patterns, value) && value.find("..") == std::string::npos)) return {};
        return make_error(Code::PermissionDenied,
                          "the agent's {} plugin does not allow {:?}: {} in allowed_modes is [{}]",
                          plugin.driver, value, list, join(*patterns, ", "));
    };
    if (!matches_any({"", "default", "bridge", "none"}, config.network_mode))
        DROVER_CHECK(check("network", allowed.network, config.network_mode));
    for (const auto& device : config.devices)
        DROVER_CHECK(check("devices", allowed.devices, device.host_path));
    for (const auto& option : config.security_opt)
        DROVER_CHECK(check("security_opt", allowed.security_opt, option));
    return {};
}

Status add_privileges(const DockerTaskConfig& config, const DockerPluginConfig& plugin, ContainerSpec& spec) {
    if (plugin.allowed_modes) DROVER_CHECK(check_host_access(config, plugin));
    if (config.privileged && !plugin.allow_privileged)
        return make_error(Code::PermissionDenied,
                          "privileged: the agent's {} plugin does not allow it (allow_privileged)",
                          plugin.driver);
    // Every job is checked, also a privileged one, which then has all of them anyway.
    DROVER_TRY(spec.capabilities, oci::task_capabilities(plugin.allow_caps, config.cap_add, config.cap_drop));
    auto& options = spec.security_options;
    for (const std::string& option : config.security_opt) {
        // The API wants a seccomp profile's text, people write its path.
        constexpr std::string_view kSeccomp = "seccomp=";
        const std::string value = starts_with(option, kSeccomp) ? option.substr(kSeccomp.size()) : "";
        if (value.empty() || value == "unconfined" || value == "builtin" || value[0] == '{') {
            options.push_back(option);
            continue;
        }
        auto profile = read_seccomp_file(value);
        if (!profile) return std::move(profile).error().context("security_opt");
        const auto parsed = try_parse_json(*profile);
        if (!parsed.is_object()) return invalid(fmt::format("security_opt: {}: is not a JSON object", value));
        options.push_back(std::string(kSeccomp) + dump_json_or_throw(parsed));
    }
    return {};
}

// A namespace that is not the container's own shows it the machine, or another container.
Status check_namespaces(const DockerTaskConfig& config, const DockerPluginConfig& plugin) {
    const DockerAllowedModes allowed = plugin.allowed_modes.value_or(DockerAllowedModes());
    struct Namespace {
        const char* name;
        const std::string& mode;
        const std::vector<std::string>& allowed;
    };
    for (const Namespace& wanted :
         {Namespace{"ipc", config.ipc_mode, allowed.ipc}, Namespace{"pid", config.pid_mode, allowed.pid},
          Namespace{"userns", config.userns_mode, allowed.userns},
          Namespace{"uts", config.uts_mode, allowed.uts}}) {
        const std::string& mode = wanted.mode;
        if (mode.empty()) continue;
        const bool own = mode == "none" || mode == "private" || mode == "shareable";
        if (!own && !plugin.allow_privileged && !matches_any(wanted.allowed, mode))
            return Error(
                Code::PermissionDenied,
                fmt::format("{0}_mode: the agent's {2} plugin does not allow \"{1}\" (allow_privileged, or "
                            "{0} in allowed_modes)",
                            wanted.name, mode, plugin.driver));
    }
    return {};
}

Status add_ulimits(const DockerTaskConfig& config, ContainerSpec& spec) {
    for (const auto& [name, text] : config.ulimit) {
        DROVER_TRY(auto limit, parse_container_ulimit(name, text));
        spec.ulimits.push_back(std::move(limit));
    }
    return {};
}

const sdk::PortMapping* find_port(const sdk::TaskConfig& task, const std::string& label) {
    for (const sdk::PortMapping& port : task.resources.ports)
        if (port.label == label) return &port;
    return nullptr;
}

// `ports`: labels of the group's network. Of the task's own (older jobs) all are published, where `port_map`
// says or under the same number.
Status add_ports(const sdk::TaskConfig& task, const DockerTaskConfig& config, ContainerSpec& spec) {
    const auto publish = [&](int64_t inside, const std::string& ip, int64_t outside) {
        spec.ports.push_back({ip, outside, inside});
    };
    for (const std::string& label : config.ports) {
        const sdk::PortMapping* port = find_port(task, label);
        if (!port) {
            std::vector<std::string> labels;
            std::ranges::transform(task.resources.ports, std::back_inserter(labels),
                                   &sdk::PortMapping::label);
            return unknown_container_port(label, labels);
        }
        publish(port->to > 0 ? port->to : port->host_port, port->host_ip, port->host_port);
    }
    std::map<std::string, int32_t> unknown = config.port_map;
    for (const sdk::NetworkResource& network : task.resources.networks) {
        for (const auto* ports : {&network.reserved_ports, &network.dynamic_ports}) {
            for (const sdk::NetworkPort& port : *ports) {
                auto mapped = config.port_map.find(port.label);
                publish(mapped == config.port_map.end() ? port.value : mapped->second, network.ip,
                        port.value);
                unknown.erase(port.label);
            }
        }
    }
    if (!unknown.empty())
        return invalid(
            fmt::format("port_map: the task's network has no port \"{}\"", unknown.begin()->first));
    return {};
}

Status add_network(const sdk::TaskConfig& task, const DockerTaskConfig& config, const ContainerFacts& facts,
                   ContainerSpec& spec) {
    if (!facts.network_container.empty()) {
        // Name, hosts and resolver belong to the namespace; the driver mounts files for what the job says.
        spec.network_mode = "container:" + facts.network_container;
        return {};
    }
    const std::string mode = config.network_mode.empty() ? "default" : config.network_mode;
    const bool shared = shares_container_network(mode);
    spec.network_mode = mode;
    if (!shared) DROVER_CHECK(add_ports(task, config, spec));
    if ((!shared && mode != "none") || config.mac_address.empty()) return {};
    return invalid(
        fmt::format("mac_address: with network_mode \"{}\" the container has no address of its own", mode));
}

// The runtime that the job asks for, or the one that gives a task its GPUs.
Status add_runtime(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                   const DockerPluginConfig& plugin, const ContainerFacts& facts, ContainerSpec& spec) {
    auto in = [](const std::vector<std::string>& names, const std::string& name) {
        return std::find(names.begin(), names.end(), name) != names.end();
    };
    std::string runtime = config.runtime;
    auto gpus = task.device_env.find("NVIDIA_VISIBLE_DEVICES");
    const bool wants_gpus = gpus != task.device_env.end() && !gpus->second.empty() &&
                            gpus->second != "void" && !gets_gpus_through_cdi(task, facts);
    if (wants_gpus && !runtime.empty() && runtime != plugin.nvidia_runtime)
        return invalid(fmt::format("runtime: the task has NVIDIA devices, which need \"{}\", found \"{}\"",
                                   plugin.nvidia_runtime, runtime));
    if (runtime.empty() && wants_gpus) {
        if (in(facts.runtimes, plugin.nvidia_runtime)) {
            runtime = plugin.nvidia_runtime;
        } else {
            // Without that runtime the daemon may still have NVIDIA's hook; it says so if not.
            spec.nvidia_gpus = split(gpus->second, ',');
        }
    }
    if (runtime.empty()) return {};
    if (!in(plugin.allow_runtimes, runtime))
        return Error(Code::PermissionDenied,
                     fmt::format("runtime: the agent allows {}, found \"{}\" (allow_runtimes)",
                                 join(plugin.allow_runtimes, ", "), runtime));
    if (!in(facts.runtimes, runtime))
        return Error(Code::FailedPrecondition, fmt::format("runtime: the daemon has {}, found \"{}\"",
                                                           join(facts.runtimes, ", "), runtime));
    spec.runtime = runtime;
    return {};
}

// A port that `port_map` moves has another number inside than the agent could know.
std::vector<std::string> environment(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                     const DockerPluginConfig& plugin) {
    std::map<std::string, std::string> env = task.env;
    // CUDA images set this to "all", which exposes every GPU where NVIDIA's runtime is the daemon's default.
    if (config.runtime != plugin.nvidia_runtime) env.emplace("NVIDIA_VISIBLE_DEVICES", "void");
    if (is_isolated(task)) {
        const auto given = task.device_env.find("NVIDIA_VISIBLE_DEVICES");
        env["NVIDIA_VISIBLE_DEVICES"] = given == task.device_env.end() ? "void" : given->second;
    }
    for (const auto& [label, inside] : config.port_map) {
        std::string name = "NOMAD_PORT_" + label;
        for (char& c : name)
            if (!std::isalnum(static_cast<unsigned char>(c))) c = '_';
        env[name] = std::to_string(inside);
    }
    std::vector<std::string> out;
    for (const auto& [key, value] : env) out.push_back(key + "=" + value);
    return out;
}

Status add_command(const DockerTaskConfig& config, ContainerSpec& spec) {
    if (const std::string* text = config.entrypoint.as_string()) {
        spec.entrypoint = {*text};
    } else if (const sdk::Value::List* list = config.entrypoint.as_list()) {
        for (const sdk::Value& item : *list) {
            if (!item.as_string())
                return invalid(
                    fmt::format("entrypoint: expected a list of strings, found {}", item.kind_name()));
            spec.entrypoint.push_back(*item.as_string());
        }
    } else if (!config.entrypoint.is_null()) {
        return invalid(fmt::format("entrypoint: expected a string or a list of strings, found {}",
                                   config.entrypoint.kind_name()));
    }
    if (!config.command.empty()) spec.command.push_back(config.command);
    spec.command.insert(spec.command.end(), config.args.begin(), config.args.end());
    return check_container_work_dir(config.work_dir);
}

}  // namespace

std::string container_name(const sdk::TaskConfig& task) {
    std::string name = task.name + "-" + task.alloc_id;
    for (char& c : name)
        if (!std::isalnum(static_cast<unsigned char>(c)) && c != '-' && c != '_' && c != '.') c = '_';
    return std::isalnum(static_cast<unsigned char>(name[0])) ? name : "t" + name;
}

DockerPluginConfig plugin_config_for(const sdk::TaskConfig& task, DockerPluginConfig plugin) {
    if (!is_isolated(task)) return plugin;
    plugin.allow_privileged = false;
    if (plugin.volumes) plugin.volumes->enabled = false;
    if (plugin.pids_limit == 0) plugin.pids_limit = kIsolatedPidsLimit;
    return plugin;
}

Result<ContainerSpec> container_spec(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                     const DockerPluginConfig& node_config, const ContainerFacts& facts) {
    const DockerPluginConfig plugin = plugin_config_for(task, node_config);
    if (is_isolated(task))
        DROVER_CHECK(check_isolated_options(task, plugin.driver, docker_task_schema().encode_value(config)));
    ContainerSpec spec;
    spec.env = environment(task, config, plugin);
    spec.shm_bytes = std::max<int64_t>(config.shm_size, 0);
    spec.oom_score_adj = config.oom_score_adj.value_or(
        plugin.oom_score_adj != 0 ? plugin.oom_score_adj : task.resources.linux_resources.oom_score_adj);
    spec.groups = config.group_add;
    if (task.account)
        for (const auto& group : task.account->groups)
            if (group.gid <= INT32_MAX) spec.groups.push_back(std::to_string(group.gid));
    DROVER_CHECK(add_command(config, spec));
    DROVER_CHECK(add_memory(task, config, spec));
    DROVER_CHECK(add_cpu(task, config, facts, spec));
    DROVER_CHECK(add_pids(config, plugin, spec));
    DROVER_CHECK(add_privileges(config, plugin, spec));
    DROVER_CHECK(check_namespaces(config, plugin));
    DROVER_CHECK(add_ulimits(config, spec));
    DROVER_CHECK(add_runtime(task, config, plugin, facts, spec));
    DROVER_CHECK(add_mounts(task, config, plugin, facts, spec));
    DROVER_CHECK(add_network(task, config, facts, spec));
    DROVER_CHECK(add_device_support(task, facts, spec));
    return spec;
}

}  // namespace drover::drivers
