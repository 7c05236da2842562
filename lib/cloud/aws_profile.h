// SPDX-License-Identifier: Apache-2.0
// Reads profiles from the shared AWS files, ~/.aws/config and ~/.aws/credentials.
#pragma once
#include <map>
#include <string>
#include <string_view>

#include "cloud/session.h"

namespace drover::cloud {

using AwsProfile = std::map<std::string, std::string>;

// Adds the settings of one section to `profile`. Skips nested settings and unrecognized lines, as the SDKs
// do.
void parse_aws_section(std::string_view text, std::string_view section, AwsProfile& profile);

// Merges both files; the credentials file takes precedence. An unknown profile is empty.
Result<AwsProfile> read_aws_profile(const Environment& environment, const std::string& name);

}  // namespace drover::cloud
