// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/place.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "agent/artifacts/limits.h"
#include "agent/artifacts/staging.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

// Rejects an entry that belongs to neither the staging user nor the agent. It could be a hard link to another
// user's file, and the agent is about to change its owner as root.
Status check_staged_owner(const Directory& root, const Directory::Entry& entry, const std::string& path) {
    if (entry.owner.uid == root.self().owner.uid || entry.owner.uid == ::geteuid()) return {};
    return make_error(Code::PermissionDenied, "\"{}\" is owned by another user", visible(path));
}

Status check_staged(const Directory& root, const Directory& dir, const std::string& prefix, size_t depth) {
    if (depth > kArtifactDepthMax)
        return make_error(Code::ResourceExhausted, "its directories are more than {} deep",
                          kArtifactDepthMax);
    DROVER_TRY(const auto names, dir.list());
    for (const std::string& name : names) {
        DROVER_TRY(auto entry, dir.find(name));
        DROVER_CHECK(check_staged_owner(root, entry, prefix + name));
        if (S_ISREG(entry.mode) || S_ISLNK(entry.mode)) continue;
        if (!S_ISDIR(entry.mode))
            return make_error(Code::PermissionDenied, "\"{}\" is not a file, directory or link",
                              visible(prefix + name));
        DROVER_TRY(const auto inside, Directory::from(std::move(entry)));
        DROVER_CHECK(check_staged(root, inside, prefix + name + "/", depth + 1));
    }
    return {};
}

// Makes files and directories durable. A few are synced one by one, because syncing the file system also
// waits for what other tasks have written. For many files, that is still faster.
class SyncBatch {
 public:
    void add(const Directory::Entry& entry) {
        if (S_ISREG(entry.mode)) {
            auto file = entry.open(O_RDONLY);
            keep(file ? std::move(*file) : UniqueFd());
        } else if (S_ISDIR(entry.mode)) {
            add_directory(entry, ".");
        }
    }
    void add_directory(const Directory::Entry& base, const std::string& path) {
        // trusted path: only "." and "..", and the directory is only synced
        keep(UniqueFd(::openat(base.fd.get(), path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)));
    }
    Status sync(const Directory& destination) const {
        if (incomplete_) return destination.sync_file_system();
        for (const UniqueFd& file : files_) {
            if (::fsync(file.get()) != 0 && errno != EINVAL)  // EINVAL: the file system has no fsync
                return Error::from_errno("sync " + destination.path());
        }
        return {};
    }

 private:
    static constexpr size_t kFilesMax = 32;

    void keep(UniqueFd file) {
        incomplete_ = incomplete_ || !file || files_.size() == kFilesMax;
        if (!incomplete_) files_.push_back(std::move(file));
    }

    std::vector<UniqueFd> files_;
    bool incomplete_ = false;
};

// Moves validated files from a staging directory into an allocation directory.
class Mover {
 public:
    explicit Mover(const Placement& to)
        : alloc_dir_(to.alloc_dir), owner_(to.owner.value_or(Owner{::geteuid(), ::getegid()})) {}

    Result<Directory> open_destination(const std::string& path) const {
        DROVER_TRY(const auto at, confine(alloc_dir_, path));
        return at.root.ensure_dir(at.path, {0755, owner_}, Links::Inside);
    }

    Status move_all(const Directory& from, const Directory& to) {
        DROVER_TRY(const auto names, from.list());
        for (const std::string& name : names) DROVER_CHECK(to.check_allowed(join_path(to.path(), name)));
        for (const std::string& name : names) {
            DROVER_TRY(auto entry, from.find(name));
            if (!S_ISDIR(entry.mode)) {
                DROVER_CHECK(move_one(from, name, entry, to, name));
                continue;
            }
            DROVER_TRY(const auto target, to.ensure_dir(name, permissions_for(entry)));
            DROVER_TRY(const auto source, Directory::from(std::move(entry)));
            DROVER_CHECK(move_all(source, target));
            moved_.add(target.self());
        }
        return {};
    }

    // Moves `entry`, the file or symlink at `path` in the directory `from`, to `name` in the directory `to`.
    Status move_one(const Directory& from, const std::string& path, const Directory::Entry& entry,
                    const Directory& to, const std::string& name) {
        DROVER_CHECK(entry.set_permissions(permissions_for(entry)));
        if (from.rename(path, to, name)) {
            moved_.add(entry);
            return {};
        }
        if (to.subdir(name))
            return make_error(Code::FailedPrecondition,
                              "\"{}\" is a directory in the destination, not a file", visible(name));
        // The rename failed, so copy the file. This is needed for secrets/, which is a separate file system.
        const auto temporary = fmt::format(".{}.drover", name.substr(0, 200));
        DROVER_CHECK(to.remove(temporary));  // a crash may have left this file behind
        Status copied = copy_entry(entry, to, temporary);
        if (copied) copied = to.rename(temporary, to, name);
        if (!copied) static_cast<void>(to.remove(temporary));
        if (const auto copy = to.find(name)) moved_.add(*copy);
        return std::move(copied).context(fmt::format("put \"{}\" into the destination", visible(name)));
    }

    // Syncs what was moved into `destination`, and the directories that lead to it, which may be new too.
    Status sync(const Directory& destination) {
        const auto depth = std::ranges::count(destination.path().substr(alloc_dir_.size()), '/');
        std::string path = ".";
        for (int level = 0; level <= depth + 1; ++level, path += "/..")
            moved_.add_directory(destination.self(), path);
        return moved_.sync(destination);
    }

    bool is_task_directory(const Directory& dir) const {
        const auto path = dir.path().substr(alloc_dir_.size() + 1);
        return path != "alloc" && path.find('/') == path.npos;
    }

 private:
    Permissions permissions_for(const Directory::Entry& entry) const { return {entry.mode & 0777, owner_}; }

    Status copy_entry(const Directory::Entry& entry, const Directory& to, const std::string& name) const {
        if (S_ISREG(entry.mode)) {
            DROVER_TRY(const auto file, entry.open(O_RDONLY));
            return copy_to_new_file(file.get(), to, name, permissions_for(entry));
        }
        DROVER_TRY(const auto target, entry.link_target());
        DROVER_CHECK(to.symlink(target, name));
        DROVER_TRY(const auto made, to.find(name));
        // Change the owner only if the entry is still a symlink, since a task may have replaced it meanwhile.
        return S_ISLNK(made.mode) ? made.set_owner(owner_) : Status();
    }

    const std::string alloc_dir_;
    const Owner owner_;
    SyncBatch moved_;
};

}  // namespace

Status place_directory(const Directory& from, const Placement& to) {
    DROVER_CHECK(check_staged(from, from, "", 0));
    Mover mover(to);
    DROVER_TRY(const auto place, mover.open_destination(to.path));
    DROVER_CHECK(mover.move_all(from, place));
    // Never change the owner of the task directory itself, because the new owner could replace its private/
    // subdirectory.
    if (to.owner && !mover.is_task_directory(place)) DROVER_CHECK(place.self().set_owner(*to.owner));
    return mover.sync(place);
}

Status place_file(const Directory& from, const std::string& path, const Placement& to) {
    const size_t slash = to.path.rfind('/');
    if (slash == std::string::npos)
        return make_error(Code::InvalidArgument, "destination \"{}\" is a directory, expected a file path",
                          to.path);
    DROVER_TRY(const auto entry, from.find(path));
    if (!S_ISREG(entry.mode))
        return make_error(Code::FailedPrecondition, "\"{}\" is not a regular file", visible(path));
    DROVER_CHECK(check_staged_owner(from, entry, path));
    Mover mover(to);
    DROVER_TRY(const auto place, mover.open_destination(to.path.substr(0, slash)));
    const std::string name = to.path.substr(slash + 1);
    DROVER_CHECK(place.check_allowed(join_path(place.path(), name)));
    DROVER_CHECK(mover.move_one(from, path, entry, place, name));
    return mover.sync(place);
}

}  // namespace drover::agent
