// SPDX-License-Identifier: Apache-2.0
// Refuses, before anything is made, what this client cannot do: a task never runs with a part of its file
// ignored.
#include "agent/task/hooks/hook.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/isolation.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// Root has more names than one: "0", "0:0", and whatever the machine's user database calls it.
bool same_user(const std::string& one, const std::string& other) {
    if (one == other) return true;
    const auto first = lookup_owner(one.substr(0, one.find(':'))), second = lookup_owner(other);
    return first && second && first->uid == second->uid;
}

// Servers check this too, but may know an older state of the node, or be of an older version.
Status check_isolation(const TaskContext& context) {
    const Isolation level = context.config.isolation;
    if (context.capabilities.isolation < level)
        return make_error(Code::FailedPrecondition,
                          "driver {} cannot enforce isolation level {} on this node", context.task->driver(),
                          isolation_name(level));
    const auto violations = model::isolation_violations(context.alloc->job(), *context.group, level);
    if (!violations.empty()) return Error(Code::PermissionDenied, violations.front());
    return {};
}

}  // namespace

Status validate_hook(TaskContext& context) {
    DROVER_CHECK(check_isolation(context));
    const auto& task = *context.task;
    for (const auto& network : context.group->networks()) {
        if (network.mode().empty() || network.mode() == "host") continue;
        if (&network == &context.group->networks(0) && context.network) continue;
        return make_error(Code::Unimplemented, "network mode {:?} is not supported by this agent",
                          network.mode());
    }
    const auto& options = context.client->options();
    const auto denied = options.find("user.denylist");
    const auto checked = options.find("user.checked_drivers");
    const auto drivers = split(checked != options.end() ? checked->second : "exec,qemu,java", ',');
    const auto users = split(denied != options.end() ? denied->second : "root,Administrator", ',');
    const std::string& user = context.config.user;
    const bool check = !user.empty() && std::ranges::any_of(drivers, [&](const std::string& driver) {
        return driver == task.driver() ||
               (driver == model::kDockerDriver && task.driver() == model::kOciDriver);
    });
    if (check && std::any_of(users.begin(), users.end(), [&](const auto& name) { return same_user(user, name); })) {
        return make_error(Code::PermissionDenied,
                          "running as user {:?} is disallowed (client option user.denylist)", user);
    }
    return {};
}

}  // namespace drover::agent
