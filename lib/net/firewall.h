// SPDX-License-Identifier: Apache-2.0
// The iptables rules of bridges and published ports, for one IP version. Hold the HostState lock.
#pragma once
#include "net/host_state.h"
#include "net/iptables.h"

namespace drover::net {

inline constexpr const char* kAdminChain = "NOMAD-ADMIN";  // for the operator's rules; never flushed

struct Ruleset {
    std::vector<Bridge> bridges;
    std::vector<Attachment> attachments;
};

// Each of these runs at most one process. They fail if a rule that they rely on is missing.
Status add_rules(const Iptables& iptables, const Attachment& attachment);
Status remove_rules(const Iptables& iptables, const Attachment& attachment);

// Whether drover's chains exist at all.
Result<bool> has_rules(const Iptables& iptables);
// Whether no rule is missing, and no other port is published.
bool rules_match(const Iptables& iptables, const Ruleset& ruleset);
// Replaces the contents of drover's chains, and adds any missing jumps to them.
Status replace_rules(const Iptables& iptables, const Ruleset& ruleset);
// Deletes drover's chains and the jumps to them. The operator's chain stays unless it is empty and unused.
Status delete_rules(const Iptables& iptables);

}  // namespace drover::net
