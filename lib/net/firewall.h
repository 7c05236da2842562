// SPDX-License-Identifier: Apache-2.0
// The iptables rules of bridges and published ports, for one IP version. Hold the HostState lock.
#pragma once
#include "net/host_state.h"
#include "net/iptables.h"

namespace drover::net {

inline constexpr const char* kAdminChain = "NOMAD-ADMIN";  // for the operator's rules; never flushed
// A rule in DROVER-FORWARD that has no effect. If kAdminChain is empty and this rule exists, the operator has
// emptied the chain on purpose. Versions that do not restore the chain drop the rule when they rebuild
// theirs.
inline constexpr const char* kAdminMarker = "-m comment --comment flush-marker";

struct Ruleset {
    std::vector<Bridge> bridges;
    std::vector<Attachment> attachments;
    bool calls_admin_chain = true;  // false also omits kAdminMarker
};

// Each of these runs at most one process. They fail if a rule that they rely on is missing.
Status add_rules(const Iptables& iptables, const Attachment& attachment);
Status remove_rules(const Iptables& iptables, const Attachment& attachment);

// Whether drover's chains exist at all.
Result<bool> has_rules(const Iptables& iptables);
// Whether no rule is missing, and no other port is published.
bool rules_match(const Iptables& iptables, const Ruleset& ruleset);
// Replaces the contents of drover's chains, and adds any missing jumps to them. Does not create kAdminChain.
Status replace_rules(const Iptables& iptables, const Ruleset& ruleset);
// Installs the rules and kAdminChain with one process, in a network namespace that has no rules yet.
Status install_rules(const Iptables& iptables, const Ruleset& ruleset);
// Deletes drover's chains and the jumps to them. The operator's chain stays unless it is empty and unused.
Status delete_rules(const Iptables& iptables);

}  // namespace drover::net
