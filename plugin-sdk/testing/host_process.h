// SPDX-License-Identifier: Apache-2.0
// HostProcess: what the host's kernel records about a process, which the process itself cannot always see:
// its IDs outside a user namespace, its namespaces and its cgroups. Needs root. Private to the suite.
#pragma once
#include <sys/types.h>

#include "plugin-sdk/testing/credentials.h"

namespace drover::sdk::testing {

struct HostProcess {
    static Result<HostProcess> read(pid_t pid);

    // Returns whether both processes have the same namespace of a kind such as "net", or the same "root".
    bool shares(const std::string& kind, const HostProcess& other) const {
        return scopes.at(kind) == other.scopes.at(kind);
    }

    pid_t pid = 0, parent = 0;
    std::string name;
    Credentials credentials;
    StringMap scopes;  // file_id() of its root directory and its namespaces
    std::set<int> cpus;
    int64_t oom_score_adj = 0;
    std::map<std::string, int64_t> priority_limits;  // as in probe::kLimit
    // The settings of each cgroup that contains it but not this program, by directory.
    using Settings = std::map<std::string, int64_t>;
    Settings memory_limits, process_limits, cpu_weights;
};

// Returns "DEVICE:INODE", or an empty string if the file does not exist.
std::string file_id(const std::string& path);

std::string process_name(pid_t pid);  // empty if the process is gone
bool has_variable(pid_t pid, const std::string& name, const std::string& value);
// Returns the directories of the process's cgroup and its ancestors except the root. On cgroup v1,
// `controller` selects the hierarchy; an empty string selects all.
std::vector<std::string> cgroups_of(pid_t pid, std::string_view controller);

}  // namespace drover::sdk::testing
