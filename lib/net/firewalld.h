// SPDX-License-Identifier: Apache-2.0
// firewalld filters in a table of its own, where it rejects traffic from interfaces that it does not know.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::net {

// Puts the bridge into the zone `trusted` until firewalld restarts, unless it has a zone. Does nothing if
// firewalld is not running.
Status add_to_firewalld(const std::string& bridge);
void remove_from_firewalld(const std::string& bridge);

}  // namespace drover::net
