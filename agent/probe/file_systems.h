// SPDX-License-Identifier: Apache-2.0
// Facts about file systems that drover-probe and the agent share.
#pragma once
#include <algorithm>
#include <array>
#include <string_view>

namespace drover::agent {

// How many of a volume's automounts are reported and stored.
inline constexpr size_t kAutomountsMax = 4;

// Takes a type from the mount table. FUSE counts, because its server can be gone too.
inline bool is_network_file_system(std::string_view type) {
    constexpr auto kTypes =
        std::to_array<std::string_view>({"9p", "afs", "beegfs", "ceph", "cifs", "fuse", "gpfs", "lustre",
                                         "nfs", "nfs4", "panfs", "smb3", "virtiofs", "wekafs"});
    return std::ranges::count(kTypes, type.substr(0, type.find('.'))) > 0;
}

}  // namespace drover::agent
