// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/docker_request.h"

#include "base/json.h"
#include "base/strings.h"
#include "drivers/common/limits.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

// Omits zeros and empty values, for which the daemon has defaults.
template <class T>
void set_if_given(json& object, const char* key, const T& value) {
    if (value != T()) object[key] = value;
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

void add_limits(const ContainerSpec& spec, const sdk::TaskConfig& task, json& host) {
    set_if_given(host, "Memory", spec.memory_bytes);
    set_if_given(host, "MemorySwap", spec.memory_bytes);  // the sum of both, so there is no swap
    set_if_given(host, "MemoryReservation", spec.memory_reservation_bytes);
    set_if_given(host, "CpuShares", spec.cpu_shares);
    set_if_given(host, "CpuPeriod", spec.cpu_period_us);
    set_if_given(host, "CpuQuota", spec.cpu_quota_us);
    set_if_given(host, "CpusetCpus", spec.cpuset_cpus);
    set_if_given(host, "CpusetMems", task.resources.linux_resources.cpuset_mems);
    set_if_given(host, "PidsLimit", spec.pids_limit);
    set_if_given(host, "ShmSize", spec.shm_bytes);
    set_if_given(host, "OomScoreAdj", spec.oom_score_adj);
    for (const auto& [name, soft, hard] : spec.ulimits)
        host["Ulimits"].push_back({{"Name", name}, {"Soft", soft}, {"Hard", hard}});
}

void add_confinement(const ContainerSpec& spec, const DockerTaskConfig& config, json& host) {
    set_if_given(host, "Privileged", config.privileged);
    if (!config.privileged) {
        host["CapDrop"] = {"ALL"};
        host["CapAdd"] = spec.capabilities;
    }
    set_if_given(host, "SecurityOpt", spec.security_options);
    set_if_given(host, "IpcMode", config.ipc_mode);
    set_if_given(host, "PidMode", config.pid_mode);
    set_if_given(host, "UsernsMode", config.userns_mode);
    set_if_given(host, "UTSMode", config.uts_mode);
    set_if_given(host, "CgroupnsMode", config.cgroupns);
    set_if_given(host, "ReadonlyRootfs", config.readonly_rootfs);
    set_if_given(host, "Sysctls", config.sysctl);
    set_if_given(host, "GroupAdd", spec.groups);
}

void add_device_requests(const ContainerSpec& spec, json& host) {
    set_if_given(host, "Runtime", spec.runtime);
    for (const auto& device : spec.devices)
        host["Devices"].push_back({{"PathOnHost", device.host_path},
                                   {"PathInContainer", device.container_path},
                                   {"CgroupPermissions", device.cgroup_permissions}});
    if (!spec.nvidia_gpus.empty())
        host["DeviceRequests"].push_back({{"Driver", "nvidia"},
                                          {"DeviceIDs", spec.nvidia_gpus},
                                          {"Capabilities", json::array({json::array({"gpu"})})}});
    if (!spec.cdi_devices.empty())
        host["DeviceRequests"].push_back({{"Driver", "cdi"}, {"DeviceIDs", spec.cdi_devices}});
}

// Colons separate the parts of a bind. A source that contains one becomes a mount, which cannot have a label.
Status add_bind(const ContainerBind& bind, json& host) {
    const auto& [source, target, options] = bind;
    if (source.find(':') == std::string::npos) {
        host["Binds"].push_back(
            fmt::format("{}:{}{}{}", source, target, options.empty() ? "" : ":", options));
        return {};
    }
    json mount{{"Type", "bind"},
               {"Source", source},
               {"Target", target},
               {"BindOptions", {{"CreateMountpoint", true}}}};
    for (const std::string& option : split(options, ',')) {
        if (option == "z" || option == "Z")
            return invalid(fmt::format("{}: docker cannot give \"{}\" an SELinux label: its path has a colon",
                                       target, source));
        if (option == "ro") mount["ReadOnly"] = true;
        if (matches_any({"*private", "*slave", "*shared"}, option))
            mount["BindOptions"]["Propagation"] = option;
    }
    host["Mounts"].push_back(std::move(mount));
    return {};
}

json mount_request(const DockerMount& mount) {
    json out{{"Type", mount.type}, {"Target", mount.target}, {"ReadOnly", mount.readonly}};
    if (mount.type == "tmpfs") {
        const auto options = mount.tmpfs_options.value_or(DockerTmpfsOptions());
        if (options.size > 0) out["TmpfsOptions"]["SizeBytes"] = options.size;
        if (options.mode > 0) out["TmpfsOptions"]["Mode"] = options.mode;
        return out;
    }
    out["Source"] = mount.source;
    if (mount.type == "bind" && mount.bind_options && !mount.bind_options->propagation.empty())
        out["BindOptions"] = {{"Propagation", mount.bind_options->propagation}};
    if (mount.type != "volume" || !mount.volume_options) return out;
    out["VolumeOptions"] = {{"NoCopy", mount.volume_options->no_copy},
                            {"Labels", mount.volume_options->labels}};
    if (const auto& driver = mount.volume_options->driver_config)
        out["VolumeOptions"]["DriverConfig"] = {{"Name", driver->name}, {"Options", driver->options}};
    return out;
}

void add_own_network(const ContainerSpec& spec, const sdk::TaskConfig& task, const DockerTaskConfig& config,
                     json& body, json& host) {
    for (const auto& port : spec.ports)
        for (const char* protocol : {"tcp", "udp"}) {
            const std::string key = fmt::format("{}/{}", port.container_port, protocol);
            body["ExposedPorts"][key] = json::object();
            host["PortBindings"][key].push_back(
                {{"HostIp", port.host_ip}, {"HostPort", std::to_string(port.host_port)}});
        }
    set_if_given(body, "Hostname", config.hostname);
    set_if_given(host, "ExtraHosts", config.extra_hosts);
    const sdk::DnsConfig dns = container_dns(task, config).value_or(sdk::DnsConfig());
    set_if_given(host, "Dns", dns.servers);
    set_if_given(host, "DnsSearch", dns.searches);
    set_if_given(host, "DnsOptions", dns.options);
    if (matches_any({"host", "none", "container:*"}, spec.network_mode)) return;
    json endpoint = json::object(), address = json::object();
    set_if_given(endpoint, "MacAddress", config.mac_address);
    if (spec.network_mode != "default") {
        set_if_given(endpoint, "Aliases", config.network_aliases);
        set_if_given(address, "IPv4Address", config.ipv4_address);
        set_if_given(address, "IPv6Address", config.ipv6_address);
        if (!address.empty()) endpoint["IPAMConfig"] = address;
    }
    if (!endpoint.empty()) body["NetworkingConfig"] = {{"EndpointsConfig", {{spec.network_mode, endpoint}}}};
}

}  // namespace

Result<json> docker_request(const ContainerSpec& spec, const sdk::TaskConfig& task,
                            const DockerTaskConfig& config, const DockerPluginConfig& plugin,
                            const ContainerFacts& facts) {
    json body{
        {"Image", facts.image}, {"Env", spec.env}, {"Tty", config.tty}, {"OpenStdin", config.interactive}};
    json host{{"NetworkMode", spec.network_mode}};
    set_if_given(body, "Entrypoint", spec.entrypoint);
    set_if_given(body, "Cmd", spec.command);
    set_if_given(body, "WorkingDir", config.work_dir);
    set_if_given(body, "User", task.user);
    if (config.healthchecks && config.healthchecks->disable) body["Healthcheck"] = {{"Test", {"NONE"}}};
    add_labels(task, config, plugin, facts, body);
    add_limits(spec, task, host);
    add_confinement(spec, config, host);
    add_device_requests(spec, host);
    for (const auto& bind : spec.binds) DROVER_CHECK(add_bind(bind, host));
    for (const auto& mount : spec.mounts) host["Mounts"].push_back(mount_request(mount));
    set_if_given(host, "Tmpfs", spec.tmpfs);
    if (facts.network_container.empty()) add_own_network(spec, task, config, body, host);
    add_logging(config, plugin, host);
    set_if_given(host, "Init", config.init);
    set_if_given(host, "StorageOpt", config.storage_opt);
    set_if_given(host, "VolumeDriver", config.volume_driver);
    body["HostConfig"] = std::move(host);
    return body;
}

}  // namespace drover::drivers
