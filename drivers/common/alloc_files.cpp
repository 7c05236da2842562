// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/alloc_files.h"

#include <sys/mount.h>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/common/command_path.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers {
namespace {

constexpr size_t kPinnedFilesMax = 512;

}  // namespace

Result<Directory::Entry> find_resolved(const std::string& path) {
    DROVER_TRY(const auto root, Directory::open("/"));
    DROVER_TRY(auto file, root.find(path));
    if (S_ISLNK(file.mode)) return make_error(Code::PermissionDenied, "{:?} is a symbolic link", path);
    return file;
}

Status check_task_dirs(const sdk::TaskConfig& task) {
    const auto alloc = Directory::open(task.alloc_dir + "/");
    if (!alloc) return alloc.error().code() == Code::NotFound ? Status() : Status(alloc.error());
    for (const std::string& path :
         {std::string("alloc/logs"), task.name + "/local", task.name + "/secrets", task.name + "/tmp"}) {
        const auto found = alloc->find(path);
        if (!found && found.error().code() != Code::NotFound) return found.error();
        if (found && !S_ISDIR(found->mode))
            return make_error(Code::InvalidArgument, "{} is not a directory: a task has replaced it",
                              found->path);
    }
    return {};
}

Status check_not_private(const sdk::TaskConfig& task, const std::string& path, std::string_view field) {
    DROVER_TRY(const std::string alloc, real_path(task.alloc_dir));
    if (!path.starts_with(alloc + "/")) return {};
    const auto names = split(path.substr(alloc.size() + 1), '/');
    if (names.size() < 2 || names[0] == "alloc" || names[1] != "private") return {};
    return make_error(Code::PermissionDenied,
                      "{}: {}/private is reserved for the driver; use local or secrets", field, names[0]);
}

Result<std::string> PinnedFiles::add(Directory::Entry file) {
    if (files_.size() == kPinnedFilesMax)
        return make_error(Code::ResourceExhausted, "{}: a task can mount at most {} files of its allocation",
                          file.path, kPinnedFilesMax);
    files_.push_back(std::move(file));
    return join_path(dir_, std::to_string(files_.size() - 1));
}

Status PinnedFiles::mount() const {
    if (files_.empty()) return {};
    DROVER_CHECK(sdk::remove_memory_dir(dir_));
    DROVER_CHECK(make_dirs(dir_, 0700));  // trusted path: driver state
    DROVER_TRY(const auto links, Directory::open(dir_));
    for (size_t i = 0; i < files_.size(); ++i) DROVER_CHECK(links.symlink(files_[i].path, std::to_string(i)));
    DROVER_TRY(const bool mounted, sdk::mount_memory_dir(dir_));
    if (!mounted) return {};
    DROVER_TRY(const auto points, Directory::open(dir_));
    for (size_t i = 0; i < files_.size(); ++i) {
        const std::string name = std::to_string(i);
        if (S_ISDIR(files_[i].mode)) {
            DROVER_CHECK(points.ensure_dir(name, {.mode = 0700}));
        } else {
            DROVER_CHECK(points.create(name, {}));
        }
        // The bind mount is not recursive: unmounting copies of shared submounts would unmount the originals
        // too.
        if (::mount(files_[i].proc_path().c_str(), join_path(dir_, name).c_str(), nullptr, MS_BIND,
                    nullptr) != 0)
            return Error::from_errno("mount " + files_[i].path);
    }
    return {};
}

}  // namespace drover::drivers
