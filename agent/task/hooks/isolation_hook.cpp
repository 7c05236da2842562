// SPDX-License-Identifier: Apache-2.0
// What drivers want to find of the task's directories beside the directories themselves, as mounts that go with the
// allocation (AllocDir::destroy), and are found there whoever dies meanwhile:
// - chroot: the task's directory is its root. What client.chroot_env names is there read-only (it costs no copy, and a
//   task cannot change the host's), the shared directory at /alloc. /dev and /proc are the driver's.
// - unveil: alloc, local and secrets beside one another, in a directory that the task's user may enter and nobody else.
#include <limits.h>
#include <stdlib.h>
#include <sys/mount.h>

#include <optional>

#include "agent/allocdir/mounts.h"
#include "agent/task/hooks/hook.h"
#include "base/directory.h"
#include "base/hidden_paths.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// Each at the same place in the task's root; what this machine lacks is left out.
constexpr const char* kDefaultPaths[] = {"/bin",  "/etc", "/lib",            "/lib32",
                                         "/lib64", "/run/resolvconf", "/run/systemd/resolve", "/sbin", "/usr"};

// By their place in the task's root, so that what lies below another comes after it.
std::map<std::string, std::string> sources_by_place(const agentconfig::Client& client) {
    const std::map<std::string, std::string> configured(client.chroot_env().begin(),
                                                        client.chroot_env().end());
    std::map<std::string, std::string> out;
    for (const auto& [source, inside] : configured) out[inside] = source;
    if (configured.empty())
        for (const char* path : kDefaultPaths) out[path] = path;
    return out;
}

std::optional<std::string> real_path(const std::string& path) {
    char resolved[PATH_MAX];
    // trusted path: configured
    if (::realpath(path.c_str(), resolved) == nullptr) return std::nullopt;
    return std::string(resolved);
}

// Covers the agent's files in a mount of `source` with empty ones.
Status mask_agent_files(const TaskContext& context, const std::string& source, const std::string& inside) {
    DROVER_TRY(const auto hidden, read_hidden_paths(context.client->state_dir() + "/tasks"));
    DROVER_TRY(const auto host, Directory::open("/"));
    DROVER_TRY(const auto root, Directory::open(context.dir.task(context.task->name())));
    for (const std::string& suffix : hidden_below(source, hidden)) {
        DROVER_TRY(const auto original, host.find(source + suffix));
        const auto seen = root.find(inside + suffix);
        if (!seen && seen.error().code() != Code::NotFound) return seen.error();
        if (!seen || seen->device != original.device || seen->inode != original.inode) continue;  // covered
        const int result = S_ISDIR(seen->mode)
                               ? ::mount("tmpfs", seen->proc_path().c_str(), "tmpfs", MS_RDONLY, "mode=755")
                               : ::mount("/dev/null", seen->proc_path().c_str(), nullptr, MS_BIND, nullptr);
        if (result != 0) return Error::from_errno("hide " + original.path);
    }
    return {};
}

// Nothing of the task's own may be hidden, and nothing may show the directories of other tasks.
Status check_entry(const std::string& source, const std::string& inside, const std::string& alloc_dir) {
    if (!starts_with(source, "/") || !starts_with(inside, "/"))
        return make_error(Code::InvalidArgument, "client.chroot_env: expected absolute paths, found {:?} = {:?}",
                          source, inside);
    const auto first = split(inside.substr(1), '/').front();
    for (const char* own : {"", "alloc", "local", "private", "secrets", "tmp"})
        if (first == own)
            return make_error(Code::InvalidArgument, "client.chroot_env: {:?} = {:?} would hide the task's own /{}",
                              source, inside, own);
    if (starts_with(alloc_dir + "/", source == "/" ? source : source + "/"))
        return make_error(Code::InvalidArgument,
                          "client.chroot_env: {:?} contains the allocation directories", source);
    return {};
}

// Mounts a directory of the allocation, writable, under its own name in `root`.
Status mount_own(const TaskContext& context, const std::string& path, const std::string& root) {
    DROVER_TRY(const auto alloc, Directory::open(context.dir.path()));
    DROVER_TRY(const auto source, alloc.subdir(path));
    return bind_mount(source.self(), root, path.substr(path.rfind('/') + 1), Access::ReadWrite);
}

Status make_chroot(const TaskContext& context) {
    const auto root = context.dir.task(context.task->name());
    const auto allocs = real_path(context.dir.path()).value_or(context.dir.path());
    for (const auto& [inside, source] : sources_by_place(*context.client)) {
        const auto real = real_path(source);
        DROVER_CHECK(check_entry(real.value_or(source), inside, allocs));
        if (real) DROVER_CHECK(bind_mount(*real, root, inside, Access::ReadOnly));
        if (real) DROVER_CHECK(mask_agent_files(context, *real, inside));
    }
    return mount_own(context, "alloc", root);
}

Status make_view(const TaskContext& context) {
    const auto& name = context.task->name();
    DROVER_CHECK(context.dir.build_view(name, context.owner));
    const auto view = context.dir.view(name);
    DROVER_CHECK(mount_own(context, "alloc", view));
    for (const char* own : {"local", "secrets"}) DROVER_CHECK(mount_own(context, name + "/" + own, view));
    return {};
}

}  // namespace

Status isolation_hook(TaskContext& context) {
    switch (context.capabilities.fs_isolation) {
        case sdk::FsIsolation::Chroot:
            return make_chroot(context).context("chroot");
        case sdk::FsIsolation::Unveil:
            return make_view(context).context("unveiled paths");
        default:
            return {};
    }
}

}  // namespace drover::agent
