// SPDX-License-Identifier: Apache-2.0
#include "net/leases.h"

#include <sys/stat.h>

#include "net/directory_lock.h"

namespace drover::net {
namespace {

std::string lease_text(const std::string& id) {
    return id + "\r\n" + kInterface;
}

std::optional<Ip> read_cursor(const std::string& name, const Subnet& subnet) {
    const auto ip = Ip::parse(read_file(join_path(kLeaseDir, name)).value_or(""));
    return ip && subnet.contains(*ip) ? ip : std::nullopt;
}

}  // namespace

Result<Ip> lease_address(const Subnet& subnet, const std::string& id) {
    DROVER_TRY(const auto lock, DirectoryLock::acquire(kLeaseDir));
    // Share host-local's position in the rotation if it serves the same subnet.
    std::string cursor = subnet.network.v6() ? "last_reserved_ip.1" : "last_reserved_ip.0";
    if (!read_cursor(cursor, subnet)) cursor = "last_reserved_ip." + subnet.network.text();
    const Ip gateway = subnet.gateway(), last = subnet.last();
    const Ip start = read_cursor(cursor, subnet).value_or(gateway);
    Ip ip = start;
    do {
        ip = ip == last ? subnet.network : ip.next();
        if (ip == subnet.network || ip == gateway || ip == last) continue;
        struct stat unused {};
        if (::lstat(join_path(kLeaseDir, ip.text()).c_str(), &unused) == 0) continue;
        DROVER_CHECK(replace_file(kLeaseDir, cursor, ip.text()));
        DROVER_CHECK(replace_file(kLeaseDir, ip.text(), lease_text(id)));
        return ip;
    } while (ip != start);
    return make_error(Code::ResourceExhausted,
                      "all addresses of {}/{} are leased in {}; configure a larger subnet",
                      subnet.network.text(), subnet.prefix, kLeaseDir);
}

Status release_addresses(const std::string& id, const Addresses* known) {
    if (!path_exists(kLeaseDir)) return {};
    DROVER_TRY(const auto lock, DirectoryLock::acquire(kLeaseDir));
    std::vector<std::string> names;
    if (known != nullptr) {
        names = {known->ipv4, known->ipv6};
    } else {
        DROVER_TRY(names, list_dir(kLeaseDir));
    }
    for (const auto& name : names) {
        const auto path = join_path(kLeaseDir, name);
        if (Ip::parse(name) && read_file(path).value_or("") == lease_text(id) && ::unlink(path.c_str()) != 0)
            return Error::from_errno("remove " + path);
    }
    return {};
}

Status remove_lease_directory() {
    if (!path_exists(kLeaseDir)) return {};
    DROVER_TRY(const auto lock, DirectoryLock::acquire(kLeaseDir));
    DROVER_TRY(const auto names, list_dir(kLeaseDir));
    for (const auto& name : names)
        if (Ip::parse(name)) return {};
    return remove_tree(kLeaseDir);
}

}  // namespace drover::net
