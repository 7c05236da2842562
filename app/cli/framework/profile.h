// SPDX-License-Identifier: Apache-2.0
// The connection settings that `cluster init`, `cluster join` and `cluster connect` save for the user.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "api/client/client.h"

namespace drover::cli {

struct Profile {
    std::string address, ca_file, tls_server_name, token;
    // The origins of the servers at the time of `cluster connect`. Released versions ignore them.
    std::vector<std::string> servers = {};
};

// Returns $XDG_CONFIG_HOME/drover or ~/.config/drover, or "" if the user has no home directory.
std::string profile_directory();
// Returns $XDG_CACHE_HOME/drover or ~/.cache/drover, or "".
std::string cache_directory();
std::string profile_path();

// Returns nullopt if the user has no profile.
Result<std::optional<Profile>> load_profile();
// Returns "" if the user has no usable profile.
std::string profile_address();
// Keeps a profile with another token as profile.json.previous, since it may hold the token's only copy.
Status save_profile(const Profile& profile);

// Returns the name in the certificates of the cluster's servers, or "" if the profile cannot authenticate
// them.
std::string server_certificate_name(const Profile& profile);

// Fills in the settings that flags and the environment left empty, unless they name an address outside the
// profile's cluster. Enables failover between the profile's servers, or between the addresses of a list.
Status apply_profile(api::ClientOptions& options);

}  // namespace drover::cli
