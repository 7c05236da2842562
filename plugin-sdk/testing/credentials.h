// SPDX-License-Identifier: Apache-2.0
// Credentials: a process's users, groups and capabilities. Private to the suite.
#pragma once
#include <set>

#include "drover/types.h"

namespace drover::sdk::testing {

struct Credentials {
    // `status` has the fields of /proc/PID/status, by name.
    static Result<Credentials> parse(const StringMap& status);

    // Returns the capabilities that it has, or can gain by running a setuid program.
    uint64_t reachable_capabilities() const { return no_new_privileges ? permitted : permitted | bounding; }

    std::set<uint32_t> uids, gids;  // the real, effective and saved IDs
    std::set<uint32_t> groups;
    uint64_t permitted = 0, bounding = 0;
    bool no_new_privileges = false;
};

// Returns a phrase such as "UID 1000 and GID 100".
std::string describe_ids(const Credentials& credentials);

}  // namespace drover::sdk::testing
