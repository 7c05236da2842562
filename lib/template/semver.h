// SPDX-License-Identifier: Apache-2.0
// Semantic versions and constraints, compatible with Go's Masterminds/semver.
#pragma once
#include <string>

#include "template/value.h"

namespace drover::templates {

// Returns a struct with .Major, .Minor, .Patch, .Prerelease, .Metadata and .Original. Throws Failure.
Value parse_semver(const std::string& text);
// Constraints such as ">=1.2, <2 || ~3.1", "^1.2", "1.x", "1.2 - 1.4". Throws Failure.
bool semver_matches(const std::string& version, const std::string& constraint);

}  // namespace drover::templates
