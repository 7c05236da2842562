// SPDX-License-Identifier: Apache-2.0
// Generates /etc/resolv.conf for a task that has its own file system.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "drover/types.h"

namespace drover::sdk {

// Whose loopback interface the task uses: the machine's, or that of its own network namespace.
enum class Loopback { Machines, Own };

// The machine's name servers, as a task in its own network namespace sees them. If /etc/resolv.conf has only
// loopback addresses, they are the upstream servers of systemd-resolved or NetworkManager.
struct HostResolvers {
    std::vector<std::string> ipv4, ipv6;  // without loopback and link-local IPv6 addresses
    std::string loopback;        // an IPv4 loopback resolver to which queries can be forwarded, if any
    bool only_loopback = false;  // /etc/resolv.conf names it, and no other address that tasks could use

    // Returns true if a task's queries should be forwarded to `loopback`, where the network can do that.
    bool need_forwarding(bool task_has_ipv6) const {
        return only_loopback || (!loopback.empty() && ipv4.empty() && (ipv6.empty() || !task_has_ipv6));
    }
};
HostResolvers host_resolvers(const std::string& root = "");

// Returns the file's content, or nothing if `dns` is absent and the machine's file works for the task.
// Servers, search domains and options that `dns` omits are the machine's; with Loopback::Own, the servers are
// HostResolvers::ipv4. Tests set `root`, a prefix for /etc and /run. Thread-safe.
std::optional<std::string> resolv_conf(const std::optional<DnsConfig>& dns, Loopback loopback,
                                       const std::string& root = "");

}  // namespace drover::sdk
