// SPDX-License-Identifier: Apache-2.0
// Checks a task's config against the plugin's permissions and the task's isolation level, and derives the
// container. The docker driver sends that to the daemon; the oci driver carries it out itself. Errors name
// the field of the job that is wrong.
#pragma once
#include <string>
#include <vector>

#include "base/container_options.h"
#include "base/result.h"
#include "cdi/spec.h"
#include "drivers/common/alloc_files.h"
#include "drivers/common/alloc_paths.h"
#include "drivers/container/docker_config.h"
#include "drover/types.h"

namespace drover::drivers {

inline Error invalid(std::string message) {
    return Error(Code::InvalidArgument, std::move(message));
}

// How our containers are marked. The owner is one plugin's state directory: two agents may share a daemon.
constexpr char kTaskLabel[] = "dev.drover.task";
constexpr char kOwnerLabel[] = "dev.drover.owner";
constexpr char kPauseLabel[] = "dev.drover.network";  // of the containers that hold an allocation's network
// Tells the cpus that were left to a container at its start from those that its job has chosen.
constexpr char kSharedCpusLabel[] = "dev.drover.shared_cpus";
constexpr char kAllocLabel[] = "com.hashicorp.nomad.alloc_id";

struct ContainerFacts {
    std::string image;  // what to run: the image's id
    std::string owner;
    int64_t cores = 1;                  // that tasks may use
    std::vector<std::string> runtimes;  // that the daemon knows
    std::string network_container;      // the one to join, from CreateNetwork
    std::string resolv_conf, hosts;     // files to mount over the container's, made by the driver
    // If set, receives the bind sources that tasks could replace; missing ones are created as directories.
    PinnedFiles* pins = nullptr;
    bool daemon_supports_cdi = false;
    // Named volumes are plain directories of the job's namespace, and so need no volumes.enabled.
    bool namespaced_volumes = false;
    cdi::Edits cdi_edits = {};  // for the driver to apply if the daemon does not support CDI
};

// Published for both TCP and UDP.
struct ContainerPort {
    std::string host_ip;
    int64_t host_port = 0, container_port = 0;
};

// What is checked, resolved or combined from several settings. Options that need none of that are read from
// DockerTaskConfig. A limit of 0 is no limit.
struct ContainerSpec {
    using Words = std::vector<std::string>;
    Words entrypoint, command;  // empty: the image's
    Words env;
    int64_t memory_bytes = 0, memory_reservation_bytes = 0;
    int64_t cpu_shares = 0, cpu_period_us = 0, cpu_quota_us = 0;
    std::string cpuset_cpus;
    int64_t pids_limit = 0;
    int64_t shm_bytes = 0;  // 0: the default
    int64_t oom_score_adj = 0;
    std::vector<ContainerUlimit> ulimits;
    Words capabilities;  // unless it is privileged
    Words security_options, groups;
    std::string runtime;
    Words nvidia_gpus, cdi_devices;  // for the daemon to provide
    std::vector<DockerDevice> devices;
    std::vector<ContainerBind> binds;
    std::vector<DockerMount> mounts;
    StringMap tmpfs;  // mount options by target
    std::string network_mode;
    std::vector<ContainerPort> ports;
};

// `<task>-<alloc id>` in the letters docker takes.
std::string container_name(const sdk::TaskConfig& task);

// Withdraws the permissions that the task's isolation level does not allow.
DockerPluginConfig plugin_config_for(const sdk::TaskConfig& task, DockerPluginConfig plugin);

Result<ContainerSpec> container_spec(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                     const DockerPluginConfig& node_config, const ContainerFacts& facts);

// Adds the binds, mounts and devices (container_mounts.cpp).
Status add_mounts(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                  const DockerPluginConfig& plugin, const ContainerFacts& facts, ContainerSpec& spec);

// Accepts the names that are valid for Docker and safe as a file name.
Status check_volume_name(const std::string& name);
// Returns the names of the volumes that the container uses; the daemon creates missing ones.
std::vector<std::string> named_volumes(const ContainerSpec& spec);

// Returns the group's DNS settings with the task's overrides, or nothing if neither has any.
std::optional<sdk::DnsConfig> container_dns(const sdk::TaskConfig& task, const DockerTaskConfig& config);
// Returns true if `extra_hosts` contains the address "host-gateway".
bool uses_host_gateway(const DockerTaskConfig& config);
// Formats `extra_hosts` as lines of /etc/hosts.
Result<std::string> extra_hosts_lines(const DockerTaskConfig& config, const std::string& gateway);
// Returns the container's port for each label in `ports` and `port_map`.
std::map<std::string, int32_t> container_ports(const sdk::TaskConfig& task, const DockerTaskConfig& config);

// The gateway of a network namespace, from the text of its /proc/PID/net/route; empty: it has none.
std::string default_gateway(const std::string& routes);

}  // namespace drover::drivers
