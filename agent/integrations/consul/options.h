// SPDX-License-Identifier: Apache-2.0
// Derives the settings of an HTTP client from a `consul` block.
#pragma once
#include "agent/integrations/common/client.h"

namespace drover::agentconfig {
class Consul;
}

namespace drover::agent {

// Also completes `block` from the environment.
Result<IntegrationClient::Options> consul_options(agentconfig::Consul& block);

}  // namespace drover::agent
