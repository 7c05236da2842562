// SPDX-License-Identifier: Apache-2.0
// The steps of find_account(), for drover-probe, which must tell an absent user from a failed lookup. All of
// them block for as long as a directory server does not respond.
#pragma once
#include <string>

#include "base/result.h"
#include "drover/types.h"

namespace drover::sdk {

struct UserLookup {
    Result<UserAccount> account;  // the result of find_account(), without the groups' names
    Status name_service;          // after an error, the account may be missing or incomplete
};
UserLookup look_up_user(const std::string& user);

// Fails if an error of the name service may have shortened the account's list of groups.
Status check_group_lookups(const UserAccount& account);

// Returns "" if the group has no name, or the lookup fails.
std::string find_group_name(uint32_t gid);

}  // namespace drover::sdk
