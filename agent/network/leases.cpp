// SPDX-License-Identifier: Apache-2.0
#include "agent/network/leases.h"

#include <unistd.h>

#include <set>

#include "base/files.h"
#include "net/directory_lock.h"
#include "net/leases.h"

namespace drover::agent {
namespace {

constexpr const char* kDefaultLeaseRoot = "/var/lib/cni/networks";

Status link_leases(const std::string& from, const std::string& to) {
    DROVER_TRY(const auto names, list_dir(from));
    for (const auto& name : names) {
        if (!net::Ip::parse(name)) continue;
        const auto lease = join_path(from, name), link = join_path(to, name);
        // Remove a dangling symlink, which is left behind when its address is released.
        if (::access(lease.c_str(), F_OK) != 0) {
            if (::unlink(lease.c_str()) != 0) return Error::from_errno("remove " + lease);
        } else if (::symlink(lease.c_str(), link.c_str()) != 0 && errno != EEXIST) {
            return Error::from_errno("create " + link);
        }
    }
    return {};
}

}  // namespace

Status mirror_leases(const std::string& bridge) {
    const std::string current = net::kLeaseDir;
    // Earlier versions of drover named the network after the bridge.
    for (const auto& network : std::set<std::string>{bridge, kBridgeNetwork}) {
        const auto earlier = join_path(kDefaultLeaseRoot, network);
        if (!path_exists(earlier)) continue;
        DROVER_TRY(const auto current_lock, net::DirectoryLock::acquire(current));
        DROVER_TRY(const auto earlier_lock, net::DirectoryLock::acquire(earlier));
        DROVER_CHECK(link_leases(earlier, current));
        DROVER_CHECK(link_leases(current, earlier));
    }
    return {};
}

}  // namespace drover::agent
