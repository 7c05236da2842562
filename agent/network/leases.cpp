// SPDX-License-Identifier: Apache-2.0
#include "agent/network/leases.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <set>

#include "base/files.h"

namespace drover::agent {
namespace {

constexpr const char* kDefaultLeaseRoot = "/var/lib/cni/networks";

// Takes the lock that the host-local CNI plugin holds while it changes the lease directory `dir`.
Result<UniqueFd> lock_leases(const std::string& dir) {
    DROVER_CHECK(make_dirs(dir, 0755));
    const auto path = dir + "/lock";
    UniqueFd file(::open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600));
    if (!file || TEMP_FAILURE_RETRY(::flock(file.get(), LOCK_EX)) != 0)
        return Error::from_errno("lock " + path);
    return file;
}

bool is_lease_name(const std::string& name) {
    in6_addr address{};
    return ::inet_pton(AF_INET, name.c_str(), &address) == 1 ||
           ::inet_pton(AF_INET6, name.c_str(), &address) == 1;
}

Status link_leases(const std::string& from, const std::string& to) {
    DROVER_TRY(const auto names, list_dir(from));
    for (const auto& name : names) {
        if (!is_lease_name(name)) continue;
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
    const auto current = join_path(kLeaseRoot, kBridgeNetwork);
    // Earlier versions of drover named the network after the bridge.
    for (const auto& network : std::set<std::string>{bridge, kBridgeNetwork}) {
        const auto earlier = join_path(kDefaultLeaseRoot, network);
        if (!path_exists(earlier)) continue;
        DROVER_TRY(const auto current_lock, lock_leases(current));
        DROVER_TRY(const auto earlier_lock, lock_leases(earlier));
        DROVER_CHECK(link_leases(earlier, current));
        DROVER_CHECK(link_leases(current, earlier));
    }
    return {};
}

}  // namespace drover::agent
