// SPDX-License-Identifier: Apache-2.0
// Finds the secret values in a response to a template or a secret block, for redaction.
#pragma once
#include <string>
#include <vector>

#include "template/sources.h"

namespace drover::agent {

// Returns the values in sorted order; none if the source holds no secrets.
std::vector<std::string> secret_values(const templates::Dependency& question,
                                       const templates::DependencyData& answer);
// Returns a key that all versions of one secret share.
std::string secret_source(const templates::Dependency& question);

}  // namespace drover::agent
