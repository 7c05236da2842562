// SPDX-License-Identifier: Apache-2.0
// Preserves the operator's rules in kAdminChain when the firewall is flushed. They may be all that restricts
// a published port.
#pragma once
#include "net/firewall.h"

namespace drover::net {

// Records the chain's rules, or restores them if they were lost together with drover's. Creates the chain if
// it is missing. Call it before replace_rules().
//
// If the rules cannot be restored, this installs the rules of `bridges` without any inbound traffic, and
// returns an error for which ports_withheld() is true. That lasts until the operator creates the chain again.
Status preserve_admin_chain(const HostState& state, const Iptables& iptables,
                            const std::vector<Bridge>& bridges);

inline bool ports_withheld(const Status& status) {
    return !status && status.error().code() == Code::FailedPrecondition;
}

}  // namespace drover::net
