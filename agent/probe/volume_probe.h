// SPDX-License-Identifier: Apache-2.0
// The one check of a host volume's path. Nothing else in the agent may access that path.
#pragma once
#include <optional>
#include <set>

#include "agent/probe/prober.h"

namespace drover::agentconfig {
class Client;
}

namespace drover::agent {

// The deadline for callers that can go on without the result.
inline constexpr int64_t kQuickProbeNs = kSecond;

struct ProbedVolume {
    std::string real_path;
    std::string file_system;  // identifies it across reboots, such as "nfs files:/export at /mnt/data"
    bool is_directory = false;
    bool has_automounts = false;
    bool allows_suid_or_devices = false;
    bool has_network_mounts = false;
    std::vector<std::string> automounted = {};  // a few of the paths below it that autofs has mounted
    bool automounts_fail = false;               // none of those that the probe tried could be mounted
};
using VolumeProbed = std::function<void(const Result<ProbedVolume>&)>;

// If autofs has mounted nothing below the path, the probe tries `automounts` until one of them mounts.
void probe_volume(Prober& prober, const std::string& path, VolumeProbed done,
                  const std::vector<std::string>& automounts = {});

// The directories in one volume that a task needs for its start.
struct StartDirectories {
    std::string root;             // the volume's real path
    std::set<std::string> paths;  // relative to it; not empty
    std::vector<uint32_t> ids;    // the task's user, group and supplementary groups
};
struct DirectoryFault {
    std::string reason;
    bool map_responds = false;  // autofs cannot mount it, although another mount of its map responds
};
using DirectoriesProbed = std::function<void(const std::optional<DirectoryFault>&)>;

// Reports a directory that cannot be reached. One that is missing, or closed to the user, is no fault.
void probe_directories(Prober& prober, const StartDirectories& directories, DirectoriesProbed done);

// Resolves the links in a path that need not exist. Returns nothing if it does not respond quickly. Blocks.
std::optional<std::string> resolve_if_responsive(const std::string& path);

// Probes all of the configuration's volumes at once, and returns the results by path. Blocks.
std::map<std::string, Result<ProbedVolume>> probe_static_volumes(const agentconfig::Client& client,
                                                                 int64_t timeout_ns);

}  // namespace drover::agent
