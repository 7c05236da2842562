// SPDX-License-Identifier: Apache-2.0
// The directory of one allocation: built before its tasks, read by the API, destroyed when the allocation is
// collected.
//   <alloc_dir>/<alloc id>/alloc/{data,logs,tmp}          shared by the tasks, 0777
//   <alloc_dir>/<alloc id>/<task>/{local,secrets}         as below; secrets: in memory
//   <alloc_dir>/<alloc id>/<task>/tmp                     01777
//   <alloc_dir>/<alloc id>/<task>/private                 0700, root's, in memory: what drivers keep
//                                                         of tasks with secrets in their environment
// What an account of the machine could put into a task's directories may run as that task's user, root at
// worst. So nobody else gets there at all, or only that user writes there (Reach::ByPath). Only a task of
// root's may change to any user by itself: everybody may add files to its local/, as in /tmp. The mount table
// shows allocation IDs, so secrets/ does not rely on its path being unknown.
// For drivers that want a chroot or unveiled paths some of it is mounted
// elsewhere (task/hooks/isolation_hook.cpp): in the task's directory, or at <mounts_dir>/<alloc id>-<task>.
// Tasks write in here and may try anything with symlinks: all access goes through Directory.
// Blocking; call from the blocking pool.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/disk_usage.h"
#include "base/fd.h"
#include "base/result.h"

namespace drover::model {
class AllocFileInfo;
}

namespace drover::agent {

// How a task comes to its directories.
enum class Reach {
    ByPath,   // as any program of the machine: <task> and local are 0755, of its user, secrets 0700; root's:
              // local 01777
    ByMount,  // root mounts them for it: <task> is 0700 of root, local 0777 and secrets 0700 of its user
    OfImage,  // the same, and its users' numbers are those of an image or of a daemon: secrets are 0777, too
    OfImageAsUser,  // an image whose user is known: like ByMount, but its other users can use secrets (0733)
};

class AllocDir {
 public:
    // `mounts_root` may be empty: there are no such mounts.
    AllocDir(std::string root, std::string alloc_id, std::string mounts_root = "");

    const std::string& path() const { return path_; }  // <alloc_dir>/<alloc id>
    std::string shared() const { return path_ + "/alloc"; }
    std::string logs() const { return path_ + "/alloc/logs"; }
    std::string task(const std::string& name) const { return path_ + "/" + name; }
    std::string view(const std::string& task) const { return mounts_root_ + "/" + id_ + "-" + task; }

    std::string scratch() const;  // for the drivers' writable layers; exists after limit_size()

    // Puts the directory on a file system of this size (disk_image.h). Call it before build().
    Status limit_size(int64_t size_mb) const;
    void release_unused_space() const;  // of that file system, once the allocation has ended
    FileUsage usage() const;

    // Makes what is missing; again is fine. Closed to all but root until a task comes by path.
    Status build() const;
    Status build_task(const std::string& name, Owner owner, Reach reach) const;
    Status build_private(const std::string& task) const;
    // What drivers with unveiled paths show of it, 0710 of the task's user; empty yet.
    Status build_view(const std::string& task, Owner owner) const;
    // Removes everything, mounts first, never following symlinks or crossing what is still mounted. Again is fine.
    Status destroy() const;

    // For the API. `path` is relative to the allocation directory (a leading '/' is ignored).
    // PermissionDenied when it leaves the directory, also into something mounted in it, or names a secret; NotFound
    // when missing.
    Result<std::vector<model::AllocFileInfo>> list(const std::string& path) const;
    Result<model::AllocFileInfo> stat(const std::string& path) const;
    Result<UniqueFd> open(const std::string& path) const;  // a regular file, for reading

    Result<Directory> open_logs() const;

 private:
    Result<Directory::Entry> find_visible(const std::string& path) const;

    std::string root_, path_, id_, mounts_root_;
};

// Go's FileMode text: "-rw-r--r--", "dtrwxrwxrwx".
std::string file_mode_text(mode_t mode);

}  // namespace drover::agent
