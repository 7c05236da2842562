// SPDX-License-Identifier: Apache-2.0
// Directory: file access beneath a directory descriptor, for trees that an untrusted process can change at
// any time. Paths are resolved one component at a time, so neither ".." nor a symbolic link leads out, and
// a FIFO or device is never opened. All calls block; const methods are thread-safe.
#pragma once
#include <sys/stat.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/fd.h"
#include "base/result.h"

namespace drover {

struct Owner {
    uid_t uid = 0;
    gid_t gid = 0;

    friend bool operator==(const Owner&, const Owner&) = default;
};

// Mode and owner of a new file or directory. The umask does not apply.
struct Permissions {
    mode_t mode = 0600;
    std::optional<Owner> owner = {};  // default: this process
};

enum class Links {
    Refuse,     // a symbolic link gives PermissionDenied
    Inside,     // follow links that stay beneath the directory; others give PermissionDenied
    SameMount,  // like Inside, but never crosses a mount point
};

// Paths are relative to the directory: a leading '/' is ignored, and "" is the directory itself. Methods
// without a Links parameter never follow symlinks: if the last component is one, they act on the symlink.
class Directory {
 public:
    // A file of any type, held by a descriptor. The methods keep acting on this file even if it is renamed or
    // another file takes its name.
    struct Entry {
        UniqueFd fd;  // opened with O_PATH
        // The path at which the file was found, with symlinks resolved below the directory's path(). Never
        // open this path, because it may name another file by now.
        std::string path;
        // Metadata at the time of the lookup:
        mode_t mode = 0;  // type and permissions
        Owner owner;
        uint64_t size = 0, device = 0, inode = 0, link_count = 0;
        int64_t modified_ns = 0;
        bool is_mount = false;  // the root of a mount

        // Returns a /proc/self/fd path to this file, for calls that take no descriptor (mount, connect,
        // inotify).
        std::string proc_path() const;
        // Opens the file with the open(2) `flags`, such as O_RDONLY. Returns InvalidArgument unless it is a
        // regular file.
        Result<UniqueFd> open(int flags) const;
        Result<std::string> read(uint64_t bytes_max) const;
        Result<std::string> link_target() const;
        Status set_owner(Owner to) const;  // does nothing in a process that may not change owners
        Status set_mode(mode_t to) const;  // does nothing to a link
        Status set_permissions(const Permissions& to) const;
    };

    // Opens a directory. Symlinks among the parents in `path` are followed, so the parents must be trusted.
    // Fails if the last component is a symlink, unless `path` ends with '/'.
    static Result<Directory> open(const std::string& path);
    static Result<Directory> from(Entry entry);

    // Makes every access to `path` or anything below it fail with PermissionDenied, whether or not it exists.
    // Directories returned by subdir() and ensure_dir() inherit the exclusion. Each call replaces the
    // previous exclusion.
    void exclude(std::string_view path);
    Status check_allowed(const std::string& full_path) const;

    const Entry& self() const { return self_; }
    const std::string& path() const { return self_.path; }

    // Looks up a path. With Links::Refuse, if the last component is a symlink, returns the symlink itself.
    Result<Entry> find(std::string_view path, Links links = Links::Refuse) const;
    bool exists(std::string_view path) const { return find(path).has_value(); }
    Result<Directory> subdir(std::string_view path, Links links = Links::Refuse) const;
    // Like subdir(), but creates missing directories. Existing ones keep their owner and mode.
    Result<Directory> ensure_dir(std::string_view path, const Permissions& permissions,
                                 Links links = Links::Refuse) const;
    // Returns the names in the directory, sorted, without "." and "..".
    Result<std::vector<std::string>> list() const;

    // Opens an existing regular file.
    Result<UniqueFd> open_file(std::string_view path, int flags, Links links = Links::Refuse) const;
    Result<std::string> read(std::string_view path, uint64_t bytes_max, Links links = Links::Refuse) const;

    // Creates a regular file and opens it for reading and writing. Returns AlreadyExists if the name is
    // taken. Like the methods below, it requires the parent directory to exist.
    Result<UniqueFd> create(std::string_view path, const Permissions& permissions) const;
    // Writes a file atomically, replacing anything at `path` except a directory. After a crash, the file has
    // either the old or the new content. Calls for the same file must not overlap.
    Status write(std::string_view path, std::string_view bytes, const Permissions& permissions) const;
    Status symlink(const std::string& target, std::string_view path) const;
    Status hard_link(std::string_view path, const Directory& to, std::string_view new_path) const;
    Status rename(std::string_view path, const Directory& to, std::string_view new_path) const;

    // Removing a missing path succeeds.
    Status remove(std::string_view path) const;        // removes anything but a directory
    Status remove_empty(std::string_view path) const;  // removes a file or an empty directory
    Status remove_all(std::string_view path) const;    // recursive; fails at a mount instead of entering it

    // Flushes the whole file system to disk.
    Status sync_file_system() const;

 private:
    explicit Directory(Entry self) : self_(std::move(self)) {}

    Result<Directory> descend(Entry entry) const;

    Entry self_;
    std::string excluded_;
};

}  // namespace drover
