// SPDX-License-Identifier: Apache-2.0
// The connection settings that `cluster init`, `cluster join` and `cluster connect` save for the user.
#pragma once
#include <optional>
#include <string>

#include "api/client/client.h"

namespace drover::cli {

struct Profile {
    std::string address, ca_file, tls_server_name, token;
};

// Returns $XDG_CONFIG_HOME/drover or ~/.config/drover, or "" if the user has no home directory.
std::string profile_directory();
std::string profile_path();

// Returns nullopt if the user has no profile.
Result<std::optional<Profile>> load_profile();
// Returns "" if the user has no usable profile.
std::string profile_address();
// Keeps a profile with another token as profile.json.previous, since it may hold the token's only copy.
Status save_profile(const Profile& profile);

// Fills in the settings that flags and the environment left empty. Does nothing if they name another address.
Status apply_profile(api::ClientOptions& options);

}  // namespace drover::cli
