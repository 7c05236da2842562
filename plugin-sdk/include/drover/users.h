// SPDX-License-Identifier: Apache-2.0
// A task's user, and what follows from it. All functions are thread-safe.
#pragma once
#include <string>

#include "base/result.h"
#include "drover/exec_process.h"
#include "drover/types.h"

namespace drover::sdk {

// Returns the host IDs for `task.user`, which must not be empty. They come from `task.account`, or from a
// lookup if the agent sent none. At the isolated levels, refuses system IDs that no operator mapped, and
// drops the supplementary system groups.
Result<ProcessUser> task_user(const TaskConfig& task);

// Looks up "USER[:GROUP]", with names or numbers, or "nomad-UID". Numbers need no entry in the database.
// Blocks for as long as a directory server does not respond.
Result<UserAccount> find_account(const std::string& user);

// Append the account's entries to the text of a container's /etc/passwd or /etc/group. An ID that the text
// already has keeps its entry.
std::string with_passwd_entry(std::string passwd, const UserAccount& account);
std::string with_group_entries(std::string group, const UserAccount& account);

// Lets an image's user write to the task's mounts that have Mount::grant_access.
Status grant_volume_access(const TaskConfig& task, const ProcessUser& user);

}  // namespace drover::sdk
