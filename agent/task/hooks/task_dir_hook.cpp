// SPDX-License-Identifier: Apache-2.0
// Makes the task's directories. They belong to the user the task runs as: its own, or for drivers with a
// root of their own "nobody" (what they default to), or the one made for the task. Secrets are in memory.
#include <unistd.h>

#include <pwd.h>
#include <algorithm>
#include <array>
#include <mutex>

#include "agent/allocdir/mounts.h"
#include "agent/allocdir/ownership.h"
#include "agent/task/hooks/hook.h"
#include "base/log.h"
#include "base/strings.h"
#include "model/image_tasks.h"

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
        log::warn("client", "task secrets are stored on disk, because this agent cannot mount file systems",
                  {{"error", mounted.error().message()}});
    });
    return {};
}

constexpr Owner kDefaultContainerUser{65534, 65534};  // of exec and java, whatever its name on this host

// A local account, so this does not reach a directory server.
std::optional<Owner> nobody_ids() {
    passwd entry{}, *found = nullptr;
    std::array<char, 4096> buffer{};
    ::getpwnam_r("nobody", &entry, buffer.data(), buffer.size(), &found);
    return found ? std::optional(Owner{found->pw_uid, found->pw_gid}) : std::nullopt;
}

bool may_have_user_namespace(const TaskContext& context) {
    if (context.config.isolation == Isolation::Restricted && context.has_image_users()) return true;
    const auto& attributes = context.node->attributes();
    const auto driver = "driver." + context.task->driver();  // absent until the driver's first fingerprint
    if (attributes.contains(driver) && !attributes.contains(driver + ".userns")) return false;
    const auto& config = context.task->config().fields();
    const auto mode = config.find("userns_mode");
    return mode == config.end() || interpolate(mode->second.string_value(), context.env) != "host";
}

// Whether a task with an image runs under the ID that the host has for its user. Most names have different
// IDs in different images.
bool has_host_user_id(const TaskContext& context) {
    if (may_have_user_namespace(context)) return false;
    if (!context.has_image_users()) return true;
    const auto& user = context.config.user;
    const auto name = user.substr(0, user.find(':'));
    return model::takes_docker_config(context.task->driver()) &&
           (parse_uint(name) || name == "root" || name == "nobody") && context.host_ids(user);
}

Reach reach_of(const TaskContext& context) {
    const auto isolation = context.capabilities.fs_isolation;
    if (isolation == sdk::FsIsolation::Image)
        return has_host_user_id(context) ? Reach::OfImageAsUser : Reach::OfImage;
    return isolation == sdk::FsIsolation::Unveil ? Reach::ByMount : Reach::ByPath;
}

// A failure does not stop the task, which may not need the remaining files.
void take_over_files(const TaskContext& context) {
    const auto is_sibling = [&](uid_t uid) {
        return std::ranges::any_of(context.group->tasks(), [&](const model::Task& task) {
            if (task.user().empty()) return is_host_container(task) && uid == kDefaultContainerUser.uid;
            const auto user = context.host_ids(interpolate(task.user(), context.env));
            return user && user->uid == uid;
        });
    };
    const InheritingTask heir{context.task->name(), context.owner, context.is_unprivileged_container(),
                              is_sibling};
    if (const auto done = inherit_files(context.dir.path(), heir); !done) {
        log::warn(
            "client", "cannot give inherited files to the task's user",
            {{"alloc_id", context.alloc->id()}, {"task", heir.task}, {"error", done.error().message()}});
    }
}

}  // namespace

bool is_host_container(const model::Task& task) {
    return task.driver() == "exec" || task.driver() == "java";
}

bool TaskContext::is_unprivileged_container() const {
    return !has_image_users() && owner.uid != 0 && reach_of(*this) == Reach::OfImageAsUser;
}

Status task_dir_hook(TaskContext& context) {
    Owner owner{::geteuid(), ::getegid()};
    const auto& user = context.config.user;
    const auto isolation = context.capabilities.fs_isolation;
    if (context.dynamic_user != 0) {
        owner = {context.dynamic_user, context.dynamic_user};
    } else if (!user.empty()) {
        // With an image of its own the user may exist only there.
        auto found = context.host_ids(user);
        if (found)
            owner = *found;
        else if (isolation != sdk::FsIsolation::Image)
            return make_error(Code::InvalidArgument, "unknown user {:?}", user);
    } else if (isolation == sdk::FsIsolation::Image && !context.has_image_users()) {
        owner = kDefaultContainerUser;
    } else if (isolation != sdk::FsIsolation::None) {
        owner = nobody_ids().value_or(owner);
    }
    context.owner = owner;
    const auto reach = reach_of(context);
    if (reach != Reach::OfImage) take_over_files(context);
    DROVER_CHECK(context.dir.build_task(context.task->name(), owner, reach));
    if (reach == Reach::ByPath && context.config.isolation != Isolation::Privileged) {
        DROVER_TRY(const auto dir, Directory::open(context.dir.task(context.task->name())));
        DROVER_CHECK(dir.self().set_mode(0700));
    }
    const auto secrets_mb = std::max<int64_t>(context.task->resources().secrets_mb(), 1);
    DROVER_CHECK(keep_in_memory(context, "/secrets", secrets_mb));
    if (!has_secret_words(context)) return {};
    DROVER_CHECK(context.dir.build_private(context.task->name()));
    return keep_in_memory(context, "/private", kPrivateMb);
}

}  // namespace drover::agent
