// SPDX-License-Identifier: Apache-2.0
// Checks a task's config against the plugin's permissions, and converts it to the body of Docker's "create a
// container" request. The docker driver sends that to the daemon; the oci driver carries it out itself.
// Errors name the field of the job that is wrong.
#pragma once
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "base/result.h"
#include "cdi/spec.h"
#include "drivers/common/alloc_files.h"
#include "drivers/container/docker_config.h"
#include "drover/types.h"

namespace drover::drivers {

inline Error invalid(std::string message) { return Error(Code::InvalidArgument, std::move(message)); }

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
    cdi::Edits cdi_edits = {};  // for the driver to apply if the daemon does not support CDI
};

// `<task>-<alloc id>` in the letters docker takes.
std::string container_name(const sdk::TaskConfig& task);

Result<nlohmann::json> container_spec(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                      const DockerPluginConfig& plugin, const ContainerFacts& facts);

// The three parts that are long enough for a file of their own (container_mounts.cpp): HostConfig's Binds,
// Mounts, Tmpfs and Devices.
Status add_mounts(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                  const DockerPluginConfig& plugin, const ContainerFacts& facts, nlohmann::json& host);

// The volumes with a name that HostConfig asks for; the daemon makes those that do not exist.
std::vector<std::string> named_volumes(const nlohmann::json& host);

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

// `path` of the job, relative to the task's directory, where it really is; InvalidArgument with `field` when
// it leads out of the allocation, also by a symlink. What does not exist yet is fine as long as its parents
// stay inside.
Result<std::string> path_in_alloc(const sdk::TaskConfig& task, const std::string& path,
                                  std::string_view field);

// The file that `load` names.
Result<Directory::Entry> find_archive(const sdk::TaskConfig& task, const std::string& name);

}  // namespace drover::drivers
