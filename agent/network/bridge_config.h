// SPDX-License-Identifier: Apache-2.0
// The CNI configuration of the built-in `bridge` network mode.
#pragma once
#include "agent/network/cni.h"

namespace drover::agentconfig {
class Client;
}

namespace drover::agent {

cni::Config bridge_config(const agentconfig::Client& client);

}  // namespace drover::agent
