// SPDX-License-Identifier: Apache-2.0
// Relays connections from a Unix socket in a task's secrets/ to the Consul agent, which is otherwise
// unreachable from an isolated network. TLS passes through. A restart of the drover agent drops the
// connections; Envoy keeps its configuration and reconnects.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/common/strand.h"
#include "base/fd.h"

namespace drover::agent {

// Relays connections from `listening` to Consul until the returned handle is destroyed, which must happen on
// the strand. For each connection, `target` is called on the strand and returns Consul's address as
// "host:port" or "unix:///path".
std::shared_ptr<void> relay_to_consul(const Strand& strand, UniqueFd listening,
                                      std::function<std::string()> target);

}  // namespace drover::agent
