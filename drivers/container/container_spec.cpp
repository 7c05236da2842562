// SPDX-License-Identifier: Apache-2.0
#include "drivers/container/container_spec.h"

#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "drivers/common/command_path.h"
#include "drivers/common/limits.h"
#include "drivers/container/container_devices.h"
#include "drivers/oci/capabilities.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

constexpr int64_t kMiB = 1 << 20;
constexpr int64_t kMemoryMinMb = 6;
constexpr int64_t kQuotaMinUs = 1000;       // the kernel's
constexpr int64_t kCpuSharesMax = 262'144;  // also; runc refuses what the kernel has cut

Status add_memory(const sdk::TaskConfig& task, const DockerTaskConfig& config, json& host) {
    const int64_t reserved = task.resources.memory_mb;
    const int64_t limit = std::max({reserved, task.resources.memory_max_mb, config.memory_hard_limit});
    if (limit <= 0) return {};
    if (reserved < kMemoryMinMb)
        return invalid(
            fmt::format("memory: docker needs at least {} MB, found {} MB", kMemoryMinMb, reserved));
    if (task.resources.memory_max_mb < 0) {  // no hard limit, whatever memory_hard_limit says
        host["MemoryReservation"] = reserved * kMiB;
        return {};
    }
    if (config.memory_hard_limit != 0 && config.memory_hard_limit < reserved)
        return invalid(
            fmt::format("memory_hard_limit: must be at least the task's memory ({} MB), found {} MB",
                        reserved, config.memory_hard_limit));
    host["Memory"] = limit * kMiB;
    host["MemorySwap"] = limit * kMiB;  // the two together: no swap
    if (limit != reserved) host["MemoryReservation"] = reserved * kMiB;
    return {};
}

Status add_cpu(const sdk::TaskConfig& task, const DockerTaskConfig& config, const ContainerFacts& facts,
               json& host) {
    host["CpuShares"] = std::clamp<int64_t>(task.resources.cpu_mhz, 2, kCpuSharesMax);
    // Reserved cores are the scheduler's decision, a list in the job is a wish.
    const auto& given = task.resources.linux_resources;
    for (const auto* cpus : {&given.shared_cpus, &config.cpuset_cpus, &given.cpuset_cpus})
        if (!cpus->empty()) host["CpusetCpus"] = *cpus;
    if (!given.cpuset_mems.empty()) host["CpusetMems"] = given.cpuset_mems;
    if (!config.cpu_hard_limit) return {};
    if (config.cpu_cfs_period < kQuotaMinUs || config.cpu_cfs_period > 1'000'000)
        return invalid(
            fmt::format("cpu_cfs_period: expected 1000 to 1000000, found {}", config.cpu_cfs_period));
    const double fraction = task.resources.linux_resources.compute_fraction;
    host["CpuPeriod"] = config.cpu_cfs_period;
    host["CpuQuota"] = std::max<int64_t>(
        kQuotaMinUs,
        static_cast<int64_t>(fraction * static_cast<double>(config.cpu_cfs_period * facts.cores)));
    return {};
}

Status add_pids(const DockerTaskConfig& config, const DockerPluginConfig& plugin, json& host) {
    if (plugin.pids_limit > 0 && config.pids_limit > plugin.pids_limit)
        return invalid(fmt::format("pids_limit: the agent allows at most {}, found {}", plugin.pids_limit,
                                   config.pids_limit));
    const int64_t limit = config.pids_limit > 0 ? config.pids_limit : plugin.pids_limit;
    if (limit > 0) host["PidsLimit"] = limit;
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

Status add_privileges(const DockerTaskConfig& config, const DockerPluginConfig& plugin, json& host) {
    if (plugin.allowed_modes) DROVER_CHECK(check_host_access(config, plugin));
    if (config.privileged) {
        if (!plugin.allow_privileged)
            return make_error(Code::PermissionDenied,
                              "privileged: the agent's {} plugin does not allow it (allow_privileged)",
                              plugin.driver);
        host["Privileged"] = true;
    }
    // Every job is checked, also a privileged one, which then has all of them anyway.
    DROVER_TRY(auto capabilities, oci::task_capabilities(plugin.allow_caps, config.cap_add, config.cap_drop));
    if (!config.privileged) {
        host["CapDrop"] = {"ALL"};
        host["CapAdd"] = json(capabilities);
    }
    json options = json::array();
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
        json parsed = try_parse_json(*profile);
        if (!parsed.is_object()) return invalid(fmt::format("security_opt: {}: is no JSON object", value));
        options.push_back(std::string(kSeccomp) + dump_json_or_throw(parsed));
    }
    if (!options.empty()) host["SecurityOpt"] = options;
    return {};
}

// A namespace that is not the container's own shows it the machine, or another container.
Status add_namespaces(const DockerTaskConfig& config, const DockerPluginConfig& plugin, json& host) {
    const DockerAllowedModes allowed = plugin.allowed_modes.value_or(DockerAllowedModes());
    struct Namespace {
        const char *name, *field;
        const std::string& mode;
        const std::vector<std::string>& allowed;
    };
    for (const Namespace& wanted : {Namespace{"ipc", "IpcMode", config.ipc_mode, allowed.ipc},
                                    Namespace{"pid", "PidMode", config.pid_mode, allowed.pid},
                                    Namespace{"userns", "UsernsMode", config.userns_mode, allowed.userns},
                                    Namespace{"uts", "UTSMode", config.uts_mode, allowed.uts}}) {
        const std::string& mode = wanted.mode;
        if (mode.empty()) continue;
        const bool own = mode == "none" || mode == "private" || mode == "shareable";
        if (!own && !plugin.allow_privileged && !matches_any(wanted.allowed, mode))
            return Error(
                Code::PermissionDenied,
                fmt::format("{0}_mode: the agent's {2} plugin does not allow \"{1}\" (allow_privileged, or "
                            "{0} in allowed_modes)",
                            wanted.name, mode, plugin.driver));
        host[wanted.field] = mode;
    }
    if (!config.cgroupns.empty()) host["CgroupnsMode"] = config.cgroupns;
    return {};
}

Status add_ulimits(const DockerTaskConfig& config, json& host) {
    json limits = json::array();
    for (const auto& [name, text] : config.ulimit) {
        auto parts = split(text, ':');
        auto soft = parse_int(parts[0]);
        auto hard = parts.size() > 1 ? parse_int(parts[1]) : soft;
        if (parts.size() > 2 || !soft || !hard)
            return invalid(
                fmt::format("ulimit.{}: expected \"soft\" or \"soft:hard\", found \"{}\"", name, text));
        limits.push_back({{"Name", name}, {"Soft", *soft}, {"Hard", *hard}});
    }
    if (!limits.empty()) host["Ulimits"] = limits;
    return {};
}

void add_logging(const DockerTaskConfig& config, const DockerPluginConfig& plugin, json& host) {
    // The daemon keeps what the plugin has not yet fetched, so that a dead plugin's lines wait here.
    const json kept{{"Type", "json-file"}, {"Config", {{"max-file", "2"}, {"max-size", "32m"}}}};
    json log = kept;
    for (const auto* given : {&plugin.logging, &config.logging}) {
        if (!*given) continue;
        const std::string& type = (*given)->type.empty() ? (*given)->driver : (*given)->type;
        // Another type has options of its own.
        if (!type.empty() && log["Type"] != type)
            log = kept["Type"] == type ? kept : json{{"Type", type}, {"Config", json::object()}};
        for (const auto& [key, value] : (*given)->config) log["Config"][key] = value;
    }
    host["LogConfig"] = log;
}

const sdk::PortMapping* find_port(const sdk::TaskConfig& task, const std::string& label) {
    for (const sdk::PortMapping& port : task.resources.ports)
        if (port.label == label) return &port;
    return nullptr;
}

// `ports`: labels of the group's network. Of the task's own (older jobs) all are published, where `port_map` says or
// under the same number.
Status add_ports(const sdk::TaskConfig& task, const DockerTaskConfig& config, json& body, json& host) {
    json exposed = json::object(), bindings = json::object();
    auto publish = [&](int64_t inside, const std::string& ip, int64_t outside) {
        for (const char* protocol : {"tcp", "udp"}) {
            const std::string key = fmt::format("{}/{}", inside, protocol);
            exposed[key] = json::object();
            bindings[key].push_back({{"HostIp", ip}, {"HostPort", std::to_string(outside)}});
        }
    };
    for (const std::string& label : config.ports) {
        const sdk::PortMapping* port = find_port(task, label);
        if (!port) return invalid(fmt::format("ports: the group's network has no port \"{}\"", label));
        publish(port->to > 0 ? port->to : port->host_port, port->host_ip, port->host_port);
    }
    std::map<std::string, int32_t> unknown = config.port_map;
    for (const sdk::NetworkResource& network : task.resources.networks) {
        for (const auto* ports : {&network.reserved_ports, &network.dynamic_ports}) {
            for (const sdk::NetworkPort& port : *ports) {
                auto mapped = config.port_map.find(port.label);
                publish(mapped == config.port_map.end() ? port.value : mapped->second, network.ip, port.value);
                unknown.erase(port.label);
            }
        }
    }
    if (!unknown.empty())
        return invalid(
            fmt::format("port_map: the task's network has no port \"{}\"", unknown.begin()->first));
    if (exposed.empty()) return {};
    body["ExposedPorts"] = exposed;
    host["PortBindings"] = bindings;
    return {};
}

Status add_network(const sdk::TaskConfig& task, const DockerTaskConfig& config, const ContainerFacts& facts,
                   json& body, json& host) {
    if (!facts.network_container.empty()) {
        // Name, hosts and resolver belong to the namespace; the driver mounts files for what the job says.
        host["NetworkMode"] = "container:" + facts.network_container;
        return {};
    }
    const std::string mode = config.network_mode.empty() ? "default" : config.network_mode;
    const bool shared = mode == "host" || starts_with(mode, "container:");
    host["NetworkMode"] = mode;
    if (!shared) DROVER_CHECK(add_ports(task, config, body, host));
    if (!config.hostname.empty()) body["Hostname"] = config.hostname;
    if (!config.extra_hosts.empty()) host["ExtraHosts"] = config.extra_hosts;
    const sdk::DnsConfig dns = container_dns(task, config).value_or(sdk::DnsConfig());
    if (!dns.servers.empty()) host["Dns"] = dns.servers;
    if (!dns.searches.empty()) host["DnsSearch"] = dns.searches;
    if (!dns.options.empty()) host["DnsOptions"] = dns.options;
    if (shared || mode == "none") {
        if (config.mac_address.empty()) return {};
        return invalid(
            fmt::format("mac_address: with network_mode \"{}\" the container has no address of its own", mode));
    }
    json endpoint = json::object();
    if (!config.mac_address.empty()) endpoint["MacAddress"] = config.mac_address;
    if (mode != "default") {
        if (!config.network_aliases.empty()) endpoint["Aliases"] = config.network_aliases;
        json address = json::object();
        if (!config.ipv4_address.empty()) address["IPv4Address"] = config.ipv4_address;
        if (!config.ipv6_address.empty()) address["IPv6Address"] = config.ipv6_address;
        if (!address.empty()) endpoint["IPAMConfig"] = address;
    }
    if (!endpoint.empty()) body["NetworkingConfig"] = {{"EndpointsConfig", {{mode, endpoint}}}};
    return {};
}

// The runtime that the job asks for, or the one that gives a task its GPUs.
Status add_runtime(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                   const DockerPluginConfig& plugin, const ContainerFacts& facts, json& host) {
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
            host["DeviceRequests"] = {{{"Driver", "nvidia"},
                                       {"DeviceIDs", split(gpus->second, ',')},
                                       {"Capabilities", json::array({json::array({"gpu"})})}}};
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
    host["Runtime"] = runtime;
    return {};
}

void add_labels(const sdk::TaskConfig& task, const DockerTaskConfig& config, const DockerPluginConfig& plugin,
                const ContainerFacts& facts, json& body) {
    json labels = json::object();
    for (const auto& [key, value] : config.labels) labels[key] = value;
    const std::vector<std::pair<std::string, std::string>> known{{"job_name", task.job_name},
                                                                 {"job_id", task.job_id},
                                                                 {"parent_job_id", task.parent_job_id},
                                                                 {"task_group_name", task.task_group_name},
                                                                 {"task_name", task.name},
                                                                 {"namespace", task.namespace_name},
                                                                 {"node_name", task.node_name},
                                                                 {"node_id", task.node_id}};
    for (const auto& [name, value] : known)
        if (matches_any(plugin.extra_labels, name) && (name != "parent_job_id" || !value.empty()))
            labels["com.hashicorp.nomad." + name] = value;
    // Last: a job must not be able to pass for another's.
    labels[kAllocLabel] = task.alloc_id;
    labels[kTaskLabel] = task.id;
    labels[kOwnerLabel] = facts.owner;
    if (const auto& shared = task.resources.linux_resources.shared_cpus; !shared.empty())
        labels[kSharedCpusLabel] = shared;
    body["Labels"] = labels;
}

// A port that `port_map` moves has another number inside than the agent could know.
std::vector<std::string> environment(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                     const DockerPluginConfig& plugin) {
    std::map<std::string, std::string> env = task.env;
    // CUDA images set this to "all", which exposes every GPU where NVIDIA's runtime is the daemon's default.
    if (config.runtime != plugin.nvidia_runtime) env.emplace("NVIDIA_VISIBLE_DEVICES", "void");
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

Status add_command(const DockerTaskConfig& config, json& body) {
    if (const std::string* text = config.entrypoint.as_string()) {
        body["Entrypoint"] = json::array({*text});
    } else if (const sdk::Value::List* list = config.entrypoint.as_list()) {
        json words = json::array();
        for (const sdk::Value& item : *list) {
            if (!item.as_string())
                return invalid(
                    fmt::format("entrypoint: expected a list of text, found {}", item.kind_name()));
            words.push_back(*item.as_string());
        }
        if (!words.empty()) body["Entrypoint"] = words;
    } else if (!config.entrypoint.is_null()) {
        return invalid(fmt::format("entrypoint: expected text or a list of text, found {}",
                                   config.entrypoint.kind_name()));
    }
    std::vector<std::string> words;
    if (!config.command.empty()) words.push_back(config.command);
    words.insert(words.end(), config.args.begin(), config.args.end());
    if (!words.empty()) body["Cmd"] = words;
    if (!config.work_dir.empty()) {
        if (config.work_dir[0] != '/')
            return invalid(fmt::format("work_dir: must be an absolute path, found \"{}\"", config.work_dir));
        body["WorkingDir"] = config.work_dir;
    }
    return {};
}

}  // namespace

std::string container_name(const sdk::TaskConfig& task) {
    std::string name = task.name + "-" + task.alloc_id;
    for (char& c : name)
        if (!std::isalnum(static_cast<unsigned char>(c)) && c != '-' && c != '_' && c != '.') c = '_';
    return std::isalnum(static_cast<unsigned char>(name[0])) ? name : "t" + name;
}

Result<json> container_spec(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                            const DockerPluginConfig& plugin, const ContainerFacts& facts) {
    json body = json::object(), host = json::object();
    body["Image"] = facts.image;
    DROVER_CHECK(add_command(config, body));
    body["Env"] = environment(task, config, plugin);
    if (!task.user.empty()) body["User"] = task.user;
    body["Tty"] = config.tty;
    body["OpenStdin"] = config.interactive;
    if (config.healthchecks && config.healthchecks->disable) body["Healthcheck"] = {{"Test", {"NONE"}}};
    add_labels(task, config, plugin, facts, body);

    DROVER_CHECK(add_memory(task, config, host));
    DROVER_CHECK(add_cpu(task, config, facts, host));
    DROVER_CHECK(add_pids(config, plugin, host));
    DROVER_CHECK(add_privileges(config, plugin, host));
    DROVER_CHECK(add_namespaces(config, plugin, host));
    DROVER_CHECK(add_ulimits(config, host));
    DROVER_CHECK(add_runtime(task, config, plugin, facts, host));
    DROVER_CHECK(add_mounts(task, config, plugin, facts, host));
    DROVER_CHECK(add_network(task, config, facts, body, host));
    add_logging(config, plugin, host);
    if (config.readonly_rootfs) host["ReadonlyRootfs"] = true;
    if (config.init) host["Init"] = true;
    if (config.shm_size > 0) host["ShmSize"] = config.shm_size;
    if (const int64_t score = config.oom_score_adj.value_or(plugin.oom_score_adj); score != 0)
        host["OomScoreAdj"] = score;
    if (!config.sysctl.empty()) host["Sysctls"] = config.sysctl;
    if (!config.storage_opt.empty()) host["StorageOpt"] = config.storage_opt;
    if (!config.group_add.empty()) host["GroupAdd"] = config.group_add;
    if (!config.volume_driver.empty()) host["VolumeDriver"] = config.volume_driver;
    body["HostConfig"] = std::move(host);
    DROVER_CHECK(add_device_support(task, facts, body));
    return body;
}

}  // namespace drover::drivers
