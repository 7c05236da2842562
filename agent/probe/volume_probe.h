// SPDX-License-Identifier: Apache-2.0
// The one check of a host volume's path. Nothing else in the agent may access that path.
#pragma once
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
};
using VolumeProbed = std::function<void(const Result<ProbedVolume>&)>;

void probe_volume(Prober& prober, const std::string& path, VolumeProbed done);

// Resolves the links in a path that need not exist. Returns nothing if it does not respond quickly. Blocks.
std::optional<std::string> resolve_if_responsive(const std::string& path);

// Probes all of the configuration's volumes at once, and returns the results by path. Blocks.
std::map<std::string, Result<ProbedVolume>> probe_static_volumes(const agentconfig::Client& client,
                                                                 int64_t timeout_ns);

}  // namespace drover::agent
