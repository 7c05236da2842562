// SPDX-License-Identifier: Apache-2.0
// Derives the settings of an HTTP client from a `vault` block.
#pragma once
#include "agent/integrations/common/client.h"

namespace drover::agentconfig {
class Vault;
}

namespace drover::agent {

// Also completes `block` from the environment. The result has no token and no namespace, because each task
// has its own.
Result<IntegrationClient::Options> vault_options(agentconfig::Vault& block);

// Joins the messages of {"errors": [...]} into one line.
std::string vault_errors(const std::string& body);

// Removes leading and trailing slashes, which Vault's CLI accepts but its API does not.
std::string vault_path(std::string_view path);

}  // namespace drover::agent
