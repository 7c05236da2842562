// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/command_path.h"

#include <elf.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <climits>
#include <cstdlib>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "drivers/common/alloc_files.h"

namespace drover::drivers {
namespace {

constexpr int kSymlinksMax = 40;  // as the kernel

#if defined(__x86_64__)
constexpr uint16_t kMachine = EM_X86_64, kMachine32 = EM_386;
#elif defined(__aarch64__)
constexpr uint16_t kMachine = EM_AARCH64, kMachine32 = EM_ARM;
#else
#error "the ELF machine number of this architecture"
#endif

// A path of the task, split at the view entry that contains it.
struct ViewPath {
    const ViewEntry* entry;
    std::string suffix;  // empty, or begins with '/'
};

std::optional<ViewPath> mapped(const std::string& task_path, const std::vector<ViewEntry>& view) {
    for (const ViewEntry& entry : view) {
        if (entry.task_path == "/") return ViewPath{&entry, task_path};
        if (task_path == entry.task_path || starts_with(task_path, entry.task_path + "/"))
            return ViewPath{&entry, task_path.substr(entry.task_path.size())};
    }
    return std::nullopt;
}

// Follows no link that a task can have made; one in the last component is returned itself.
Result<Directory::Entry> look_up(const std::optional<ViewPath>& path) {
    if (!path) return make_error(Code::NotFound, "no such file in the task's file system");
    const std::string& source = path->entry->host_path;
    const size_t trusted = path->entry->untrusted_parents  ? 0
                           : path->entry->task_path == "/" ? source.size()
                                                           : source.rfind('/') + 1;
    DROVER_TRY(const auto dir, Directory::open(source.substr(0, trusted) + "/"));
    return dir.find(source.substr(trusted) + path->suffix);
}

// Returns an empty string unless the task sees a symlink at `path`.
std::string target_of_link(const std::optional<ViewPath>& path) {
    if (path && path->suffix.empty() && !path->entry->link_target.empty()) return path->entry->link_target;
    const auto file = look_up(path);
    // An autofs directory has no size, and is mounted only when a path passes through it.
    if (file && S_ISDIR(file->mode) && file->size == 0)
        path_exists(file->path + "/.");  // trusted path: existence check only
    return file && S_ISLNK(file->mode) ? file->link_target().value_or("") : "";
}

std::optional<ViewPath> follow_links(const std::string& task_path, const std::vector<ViewEntry>& view) {
    std::vector<std::string> left = split(task_path, '/');  // components still to walk, the next one last
    std::reverse(left.begin(), left.end());
    std::string at;  // what was walked, as the task sees it, without a symlink; empty: "/"
    for (int links = 0; !left.empty();) {
        const std::string part = std::move(left.back());
        left.pop_back();
        if (part.empty() || part == ".") continue;
        if (part == "..") {
            at = at.substr(0, at.empty() ? 0 : at.rfind('/'));
            continue;
        }
        const std::string next = at + "/" + part;
        const std::string target = target_of_link(mapped(next, view));
        if (target.empty()) {
            at = next;  // a directory that only leads to mounts, or nothing: the caller's stat tells
            continue;
        }
        if (++links > kSymlinksMax) return std::nullopt;
        if (target[0] == '/') at.clear();
        std::vector<std::string> parts = split(target, '/');
        left.insert(left.end(), parts.rbegin(), parts.rend());
    }
    return mapped(at.empty() ? "/" : at, view);
}

std::string machine_name(uint16_t machine) {
    switch (machine) {
        case EM_X86_64: return "x86_64";
        case EM_386: return "i386";
        case EM_AARCH64: return "aarch64";
        case EM_ARM: return "arm";
        case EM_RISCV: return "riscv";
        case EM_PPC64: return "ppc64";
        case EM_S390: return "s390";
        default: return fmt::format("ELF machine {}", machine);
    }
}

// Somebody (qemu-user, a JVM) may have told the kernel how to run what it cannot run by itself.
bool has_binfmt_handlers() {
    auto names = list_dir("/proc/sys/fs/binfmt_misc");
    return names && std::any_of(names->begin(), names->end(),
                                [](const std::string& n) { return n != "register" && n != "status"; });
}

// What exec would only call "exec format error".
Status check_format(const std::string& task_path, const Directory::Entry& file) {
    const auto fd = file.open(O_RDONLY);
    unsigned char head[20] = {};
    if (!fd || ::pread(fd->get(), head, sizeof head, 0) < 0)
        return {};  // unreadable files may be run all the same
    if (head[0] == '#' && head[1] == '!') return {};
    if (std::equal(head, head + SELFMAG, reinterpret_cast<const unsigned char*>(ELFMAG))) {
        const uint16_t machine = static_cast<uint16_t>(head[EI_DATA] == ELFDATA2MSB ? head[18] << 8 | head[19]
                                                                                   : head[19] << 8 | head[18]);
        if (machine == kMachine || machine == kMachine32 || has_binfmt_handlers()) return {};
        return make_error(Code::InvalidArgument, "command \"{}\": is built for {}, but this machine is {}",
                          task_path, machine_name(machine), machine_name(kMachine));
    }
    if (has_binfmt_handlers()) return {};
    return make_error(Code::InvalidArgument, "command \"{}\": is neither a program nor a script that begins with #!",
                      task_path);
}

// Only what is in `dir` itself. The task may exchange its files at any time: the one that is looked at is
// changed.
bool make_executable(const Directory::Entry& file, const std::string& dir) {
    const auto own = Directory::open(dir);
    if (!own) return false;
    const auto real = real_path(file.proc_path()), inside = real_path(own->self().proc_path());
    return real && inside && starts_with(*real, *inside + "/") && file.set_mode((file.mode & 07777) | 0111);
}

bool is_host_view(const std::vector<ViewEntry>& view) {
    return view.size() == 1 && view[0].task_path == "/" && view[0].host_path.empty();
}

// `user`: if set, the file must belong to that user or to root.
Status check(const std::string& task_path, const std::vector<ViewEntry>& view, const std::string& own_dir,
             std::optional<uid_t> user = std::nullopt) {
    const auto file = find_in_view(task_path, view);
    if (!file) {
        const Error& error = file.error();
        return make_error(error.code(), "command \"{}\": {}", task_path,
                          error.system_errno() != 0 ? std::strerror(error.system_errno()) : error.message());
    }
    if (S_ISDIR(file->mode))
        return make_error(Code::InvalidArgument, "command \"{}\": is a directory", task_path);
    if (!S_ISREG(file->mode))
        return make_error(Code::InvalidArgument, "command \"{}\": is not a regular file", task_path);
    if ((file->mode & 0111) == 0 && (own_dir.empty() || !make_executable(*file, own_dir)))
        return make_error(Code::PermissionDenied, "command \"{}\": is not executable (mode {:04o})",
                          task_path, file->mode & 07777);
    // In a container, the runtime decides the mount options.
    if (struct statvfs info{};
        is_host_view(view) && ::fstatvfs(file->fd.get(), &info) == 0 && (info.f_flag & ST_NOEXEC))
        return make_error(Code::PermissionDenied, "command \"{}\": its file system is mounted with noexec",
                          task_path);
    DROVER_CHECK(check_format(task_path, *file));
    if (!user || file->owner.uid == 0 || file->owner.uid == *user) return {};
    return make_error(Code::PermissionDenied,
                      "command \"{}\": belongs to user {}, and user {} may run only its own programs and "
                      "those owned by root",
                      task_path, file->owner.uid, *user);
}

// A relative path must stay below where it starts, whatever its ".." do.
bool climbs_out(const std::string& relative) {
    int depth = 0;
    for (const std::string& part : split(relative, '/')) {
        if (part.empty() || part == ".") continue;
        depth += part == ".." ? -1 : 1;
        if (depth < 0) return true;
    }
    return false;
}

}  // namespace

Result<std::string> real_path(const std::string& path) {
    char resolved[PATH_MAX];
    // trusted path: lookup only; find_resolved() opens the result
    if (!::realpath(path.c_str(), resolved)) return Error::from_errno(path);
    return std::string(resolved);
}

std::string host_path(const std::string& task_path, const std::vector<ViewEntry>& view) {
    const auto path = follow_links(task_path, view);
    return path ? path->entry->host_path + path->suffix : "";
}

Result<Directory::Entry> find_in_view(const std::string& task_path, const std::vector<ViewEntry>& view) {
    if (!is_host_view(view)) return look_up(follow_links(task_path, view));
    DROVER_TRY(const std::string path, real_path(task_path));
    return find_resolved(path);
}

bool is_hidden_from_root(const std::string& task_path, const std::vector<ViewEntry>& view) {
    const auto file = find_in_view(task_path, view);
    return !file && file.error().system_errno() == EACCES && ::geteuid() == 0;
}

Result<std::string> find_command(const std::string& command, const std::string& local_dir,
                                 const std::string& work_dir, const std::string& search_path,
                                 const std::vector<ViewEntry>& view, std::optional<uid_t> user,
                                 const std::string& own_dir) {
    if (command.empty()) return make_error(Code::InvalidArgument, "command: must not be empty");
    if (command[0] == '/') {
        if (auto found = check(command, view, own_dir); !found && !is_hidden_from_root(command, view))
            return found.error();
        return command;
    }
    if (climbs_out(command))
        return make_error(Code::InvalidArgument, "command \"{}\": leads out of the task's directory", command);
    std::vector<std::string> tried = {local_dir, work_dir};
    if (command.find('/') == std::string::npos)
        for (const std::string& dir : split(search_path, ':'))
            if (!dir.empty() && dir[0] == '/') tried.push_back(dir);
    Status first_real;  // a file that is there but cannot be run says more than "not found"
    for (size_t i = 0; i < tried.size(); ++i) {
        std::string path = join_path(tried[i], command);
        Status found = check(path, view, own_dir, i < 2 ? user : std::nullopt);
        if (found) return path;
        if (found.error().code() == Code::PermissionDenied && is_hidden_from_root(path, view)) {
            if (command.find('/') != std::string::npos) return path;
            if (!is_host_view(view)) return command;
        }
        if (found.error().code() != Code::NotFound && first_real) first_real = std::move(found);
    }
    if (!first_real) return first_real.error();
    return make_error(Code::NotFound, "command \"{}\": not found (looked in {})", command, join(tried, ", "));
}

}  // namespace drover::drivers
