// SPDX-License-Identifier: Apache-2.0
// Looks up tasks' users, and tells an absent user from an error of the name service.
#pragma once
#include <span>

#include "base/json.h"

namespace drover::agent {

// Returns the accounts of the users that exist. A user whose lookup failed has an "error", beside whatever
// was found. A thread may still be fetching group names afterwards, so end the process with _Exit().
nlohmann::json inspect_users(std::span<char*> users);

}  // namespace drover::agent
