// SPDX-License-Identifier: Apache-2.0
// The version of drover, and the versions of Nomad and of Consul's catalogue that it stands in for:
// constraints such as `${attr.nomad.version} >= 1.7` and clients that look at them must keep working.
#pragma once
#include <string>
#include <string_view>

namespace drover {

constexpr std::string_view kVersion = "0.5.0";
constexpr std::string_view kNomadVersion = "2.0.6";
constexpr std::string_view kConsulVersion = "1.21.0";

// The commit that the program was built from, or empty. main() sets it, so that a commit relinks nothing
// else.
inline std::string_view build_revision;

// Returns "0.5.0+1a2b3c4d5e6f", or the version alone if the revision is unknown.
inline std::string version_with_revision(const std::string& version, const std::string& revision) {
    return revision.empty() ? version : version + "+" + revision;
}

}  // namespace drover
