// SPDX-License-Identifier: Apache-2.0
// Resolves the users that a task's setup needs, once for each start. Everything else reads the result from
// TaskContext::accounts and TaskConfig::account.
#pragma once
#include "agent/task/hooks/hook.h"

namespace drover::agent {

class Prober;
class UserLookupMonitor;

// Returns null if no task of the group names a user. Without a prober, the hook calls resolve_users().
// `monitor` may be null.
std::shared_ptr<LifecycleHook> make_user_hook(TaskControl& control, Prober* prober,
                                              const std::shared_ptr<UserLookupMonitor>& monitor);

// Looks the users up in this process, without a deadline. For commands that prepare a task themselves.
Status resolve_users(TaskContext& context);

// Gives the context of a running task the accounts of its start.
void restore_users(const TaskControl& control, TaskContext& context);

// Returns the value for TaskConfig::account. Needs the config's user and isolation level.
std::optional<sdk::UserAccount> task_account(const TaskContext& context);

}  // namespace drover::agent
