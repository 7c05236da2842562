// SPDX-License-Identifier: Apache-2.0
// Reads profiles from the shared AWS files, ~/.aws/config and ~/.aws/credentials.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "cloud/session.h"

namespace drover::cloud {

using AwsProfile = std::map<std::string, std::string>;

// Adds the settings of one section to `profile`, and returns whether the section exists. A nested setting is
// named "parent.key". Skips unrecognized lines, as the SDKs do.
bool parse_aws_section(std::string_view text, std::string_view section, AwsProfile& profile);

// Returns the name of the profile that the environment selects, or `fallback`.
std::string selected_aws_profile(const Environment& environment, const std::string& fallback = "default");

// Merges both files; the credentials file takes precedence. Returns nullopt if neither has the profile.
Result<std::optional<AwsProfile>> read_aws_profile(const Environment& environment, const std::string& name);
// Reads a "services" section, which must exist.
Result<AwsProfile> read_aws_services(const Environment& environment, const std::string& name);

}  // namespace drover::cloud
