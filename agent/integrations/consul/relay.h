// SPDX-License-Identifier: Apache-2.0
// Leads the connections of a socket in a task's secrets/ to the Consul agent, which an allocation with a
// network of its own cannot reach otherwise. Bytes pass unchanged, TLS too. Connections end with the agent;
// Envoy goes on with what it knows, and connects again.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/common/strand.h"
#include "base/fd.h"

namespace drover::agent {

// `target` is asked on the strand for each connection: "host:port" or "unix:///path". The socket takes
// connections as long as the result is held, which is to be dropped on the strand.
std::shared_ptr<void> relay_to_consul(const Strand& strand, UniqueFd listening,
                                      std::function<std::string()> target);

}  // namespace drover::agent
