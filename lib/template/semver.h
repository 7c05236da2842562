// SPDX-License-Identifier: Apache-2.0
// Semantic versions and constraints, compatible with Go's Masterminds/semver.
#pragma once
#include <string>

#include "template/value.h"

namespace drover::templates {

// Parses a semantic version into a struct with .Major, .Minor, .Patch, .Prerelease, .Metadata and .Original.
// Throws Failure if the version is invalid.
Value parse_semver(const std::string& text);
// Returns true if `version` satisfies a constraint such as ">=1.2, <2 || ~3.1", "^1.2", "1.x" or "1.2 - 1.4".
// Throws Failure for invalid input.
bool semver_matches(const std::string& version, const std::string& constraint);

}  // namespace drover::templates
