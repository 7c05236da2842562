// SPDX-License-Identifier: Apache-2.0
// Finds the secret values in a response to a template or a secret block, for redaction.
#pragma once
#include <string>
#include <vector>

#include "template/sources.h"

namespace drover::agent {

// Returns the secret values in `answer`, sorted. The list is empty if this kind of dependency holds no
// secrets.
std::vector<std::string> secret_values(const templates::Dependency& question,
                                       const templates::DependencyData& answer);
// Returns a key that identifies the secret that a dependency reads, and is the same for all its versions.
std::string secret_source(const templates::Dependency& question);

}  // namespace drover::agent
