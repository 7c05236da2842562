// SPDX-License-Identifier: Apache-2.0
// Runs the host's iptables programs, with whichever backend (nft or legacy) the host has selected.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::net {

struct Iptables {
    bool v6 = false;
    int lock_fd = -1;  // inherited, so that a program which outlives this process keeps holding the lock

    // Returns the output. NotFound means that the rule, chain, table or program does not exist.
    Result<std::string> run(const std::string& table, std::vector<std::string> arguments) const;
    // Runs `iptables-restore --noflush`, which applies each table's commands atomically.
    Status restore(std::string_view script) const;
};

struct DnatRule {
    std::string chain;
    std::string host_ip;  // empty: every address
    int64_t host_port = 0;
    std::string destination;  // address:port

    auto operator<=>(const DnatRule&) const = default;
};

// Extracts the port forwarding rules from the output of `iptables -t nat -S`.
std::vector<DnatRule> parse_dnat_rules(std::string_view listing);

}  // namespace drover::net
