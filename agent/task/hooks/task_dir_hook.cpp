// SPDX-License-Identifier: Apache-2.0
// Makes the task's directories. They belong to the user the task runs as: its own, or for drivers with a
// root of their own "nobody" (what they default to), or the one made for the task. Secrets are in memory.
#include <unistd.h>

#include <algorithm>
#include <mutex>

#include "agent/allocdir/mounts.h"
#include "agent/task/hooks/hook.h"
#include "base/log.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr int64_t kPrivateMb = 32;  // more than any environment, in the forms that drivers need

// Whether hooks put secrets into its environment, from where they may get into its arguments.
bool has_secret_words(const TaskContext& context) {
    const model::Task& task = *context.task;
    const auto in_env = [](const model::WorkloadIdentity& identity) {
        return identity.env() || starts_with(identity.name(), "consul_");  // whose token is
    };
    return task.has_vault() || task.has_consul() || context.group->has_consul() || !task.secrets().empty() ||
           task.kind().starts_with("connect-native:") || in_env(task.identity()) ||
           std::ranges::any_of(task.identities(), in_env) ||
           std::ranges::any_of(task.templates(), [](const auto& block) { return block.envvars(); });
}

// Until the task is dead. Where the agent may not mount, as in many containers, it is on the disk.
Status keep_in_memory(const TaskContext& context, const char* folder, int64_t size_mb) {
    Status mounted = mount_memory(context.dir.path(), context.task->name() + folder, size_mb);
    if (mounted || !may_not_mount(mounted.error())) return mounted;
    static std::once_flag said;
    std::call_once(said, [&] {
        log::warn("client", "secrets of tasks are kept on the disk: this agent may not mount",
                  {{"error", mounted.error().message()}});
    });
    return {};
}

}  // namespace

Status task_dir_hook(TaskContext& context) {
    Owner owner{::geteuid(), ::getegid()};
    const auto& user = context.config.user;
    const auto isolation = context.capabilities.fs_isolation;
    if (context.dynamic_user != 0) {
        owner = {context.dynamic_user, context.dynamic_user};
    } else if (!user.empty()) {
        // With an image of its own the user may exist only there.
        auto found = lookup_owner(user);
        if (found)
            owner = *found;
        else if (isolation != sdk::FsIsolation::Image)
            return std::move(found).error();
    } else if (isolation != sdk::FsIsolation::None) {
        if (auto nobody = lookup_owner("nobody")) owner = *nobody;
    }
    context.owner = owner;
    const auto reach = isolation == sdk::FsIsolation::Image    ? Reach::OfImage
                       : isolation == sdk::FsIsolation::Unveil ? Reach::ByMount
                                                               : Reach::ByPath;
    DROVER_CHECK(context.dir.build_task(context.task->name(), owner, reach));
    const auto secrets_mb = std::max<int64_t>(context.task->resources().secrets_mb(), 1);
    DROVER_CHECK(keep_in_memory(context, "/secrets", secrets_mb));
    if (!has_secret_words(context)) return {};
    DROVER_CHECK(context.dir.build_private(context.task->name()));
    return keep_in_memory(context, "/private", kPrivateMb);
}

}  // namespace drover::agent
