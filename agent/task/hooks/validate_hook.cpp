// SPDX-License-Identifier: Apache-2.0
// Refuses, before anything is made, what this client cannot do: a task never runs with a part of its file
// ignored.
#include "agent/task/hooks/hook.h"
#include "base/strings.h"
#include "drover/users.h"
#include "model/image_tasks.h"
#include "model/isolation.h"
#include "plugin-sdk/values/enforceable.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// Root has more names than one: "0", "0:0", and whatever the machine's user database calls it.
bool same_user(const TaskContext& context, const std::string& one, const std::string& other) {
    if (one == other) return true;
    const auto first = context.host_ids(one.substr(0, one.find(':'))), second = context.host_ids(other);
    return first && second && first->uid == second->uid;
}

// Servers check this too, but may know an older state of the node, or be of an older version.
Status check_isolation(const TaskContext& context) {
    const Isolation level = context.config.isolation;
    if (sdk::enforceable_isolation(context.capabilities) < level)
        return make_error(Code::FailedPrecondition,
                          "driver {} cannot enforce isolation level {} on this node", context.task->driver(),
                          isolation_name(level));
    const auto& mapped = context.alloc->mapped_users();
    const auto violations = model::isolation_violations(context.alloc->job(), *context.group, level,
                                                        {mapped.begin(), mapped.end()});
    if (!violations.empty()) return Error(Code::PermissionDenied, violations.front());
    if (context.config.account) DROVER_CHECK(sdk::task_user(context.config));
    return {};
}

}  // namespace

std::vector<std::string> denied_users(const TaskContext& context) {
    const auto& options = context.client->options();
    const auto denied = options.find("user.denylist"), checked = options.find("user.checked_drivers");
    const auto is_own = [&own = context.task->driver()](const std::string& driver) {
        return driver == own || (driver == model::kDockerDriver && own == model::kOciDriver);
    };
    if (context.config.user.empty() ||
        std::ranges::none_of(split(checked != options.end() ? checked->second : "exec,qemu,java", ','),
                             is_own))
        return {};
    return split(denied != options.end() ? denied->second : "root,Administrator", ',');
}

Status validate_hook(TaskContext& context) {
    DROVER_CHECK(check_isolation(context));
    for (const auto& network : context.group->networks()) {
        if (network.mode().empty() || network.mode() == "host") continue;
        if (&network == &context.group->networks(0) && context.network) continue;
        return make_error(Code::Unimplemented, "network mode {:?} is not supported by this agent",
                          network.mode());
    }
    const std::string& user = context.config.user;
    if (std::ranges::any_of(denied_users(context),
                            [&](const auto& name) { return same_user(context, user, name); })) {
        return make_error(Code::PermissionDenied,
                          "running as user {:?} is disallowed (client option user.denylist)", user);
    }
    return {};
}

}  // namespace drover::agent
