// SPDX-License-Identifier: Apache-2.0
#include "cgroup/tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::cgroup {
namespace {

// Copies the parent's CPUs and memory nodes to a new v1 cpuset, which starts empty and so accepts no process.
// Also sets clone_children, so that the kernel copies them to future child cgroups itself. This speeds up
// task starts, because each write to a cpuset file makes the kernel rebuild its scheduling domains and check
// every sibling cgroup.
Status inherit_cpuset(const std::string& dir) {
    const std::string parent = dir.substr(0, dir.find_last_of('/'));
    bool copied = true;
    for (const char* name : {"/cpuset.cpus", "/cpuset.mems"}) {
        DROVER_TRY(std::string mine, read_file(dir + name, 65536));
        if (!trim(mine).empty()) continue;
        DROVER_TRY(std::string theirs, read_file(parent + name, 65536));
        if (trim(theirs).empty()) {  // the parent is being created concurrently
            DROVER_CHECK(inherit_cpuset(parent));
            DROVER_TRY(theirs, read_file(parent + name, 65536));
        }
        DROVER_CHECK(set(dir + name, trim(theirs)));
        copied = false;
    }
    // A failure is ignored, because clone_children is only an optimization.
    if (!copied) static_cast<void>(set(dir + "/cgroup.clone_children", "1"));
    return {};
}

}  // namespace

Status set(const std::string& file, std::string_view value) {
    UniqueFd fd(::open(file.c_str(), O_WRONLY | O_TRUNC | O_CLOEXEC));
    if (!fd) return Error::from_errno(fmt::format("open {}", file));
    if (::write(fd.get(), value.data(), value.size()) < 0)
        return Error::from_errno(fmt::format("write \"{}\" to {}", value, file));
    return {};
}

// Lists a cgroup's child directories. Checks d_type, which avoids a stat() of every control file.
std::vector<std::string> subgroups(const std::string& dir) {
    std::vector<std::string> found;
    DIR* open_dir = ::opendir(dir.c_str());
    while (dirent* entry = open_dir ? ::readdir(open_dir) : nullptr) {
        if (entry->d_type != DT_DIR && entry->d_type != DT_UNKNOWN) continue;
        if (std::string_view(entry->d_name) == "." || std::string_view(entry->d_name) == "..") continue;
        std::string path = join_path(dir, entry->d_name);
        struct stat st {};
        if (entry->d_type == DT_DIR || (::lstat(path.c_str(), &st) == 0 && S_ISDIR(st.st_mode)))
            found.push_back(std::move(path));
    }
    if (open_dir) ::closedir(open_dir);
    return found;
}

Status make_group_dir(const std::string& root, const std::string& path, const std::string& controller) {
    std::string dir = join_path(root, path);
    if (::mkdir(dir.c_str(), 0755) == 0 || errno == EEXIST)  // common case: the parents exist
        return controller == "cpuset" && path_exists(dir + "/cpuset.cpus") ? inherit_cpuset(dir) : Status();
    dir = root;
    for (const std::string& part : split(path, '/')) {
        dir = join_path(dir, part);
        if (::mkdir(dir.c_str(), 0755) != 0 && errno != EEXIST)
            return Error::from_errno(fmt::format("mkdir {}", dir));
        if (controller == "cpuset" && path_exists(dir + "/cpuset.cpus")) DROVER_CHECK(inherit_cpuset(dir));
    }
    return {};
}

}  // namespace drover::cgroup
