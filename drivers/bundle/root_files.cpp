// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/root_files.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/directory.h"
#include "base/files.h"
#include "base/hash.h"

namespace drover::drivers::oci {
namespace {

constexpr char kAllocLink[] = "alloc-dir";  // a symlink, both in a bundle and beside kept files

// Skips the names that `to` has already.
Result<size_t> move_entries(const Directory& from, const Directory& to) {
    DROVER_TRY(const auto names, from.list());
    size_t moved = 0;
    for (const auto& name : names) {
        if (to.exists(name)) continue;
        DROVER_CHECK(from.rename(name, to, name));
        ++moved;
    }
    return moved;
}

}  // namespace

// A task's ID ends with a part that differs for each instance.
std::string RootFiles::kept_dir(const std::string& task_id) const {
    const auto task = task_id.substr(0, task_id.rfind('/'));
    return fmt::format("{}/{:016x}", dir_, fnv64(task.data(), task.size()));
}

Status RootFiles::restore(const std::string& task_id, const std::string& bundle_dir,
                          const std::string& alloc_dir) const {
    DROVER_TRY(const auto bundle, Directory::open(bundle_dir));
    if (bundle.exists(kAllocLink)) return {};
    DROVER_TRY(const auto root, bundle.subdir("root"));
    // With this time, keep() can tell whether anything has been added.
    const timespec epoch[2] = {};
    // trusted path: an open directory
    if (::utimensat(AT_FDCWD, root.self().proc_path().c_str(), epoch, 0) != 0)
        return Error::from_errno(root.path());
    DROVER_CHECK(bundle.symlink(alloc_dir, kAllocLink));
    const auto kept = Directory::open(kept_dir(task_id) + "/root");
    if (!kept) return {};
    DROVER_CHECK(move_entries(*kept, root));
    return remove_tree(kept_dir(task_id));  // trusted path: driver state
}

Status RootFiles::keep(const std::string& task_id, const std::string& bundle_dir) const {
    const auto bundle = Directory::open(bundle_dir);
    if (!bundle || !bundle->exists(kAllocLink)) return {};
    const auto root = bundle->subdir("root");
    if (!root || root->self().modified_ns == 0) return {};
    DROVER_CHECK(make_dirs(kept_dir(task_id) + "/root"));  // trusted path: driver state
    DROVER_TRY(const auto place, Directory::open(kept_dir(task_id)));
    if (!place.exists(kAllocLink)) DROVER_CHECK(bundle->hard_link(kAllocLink, place, kAllocLink));
    DROVER_TRY(const auto kept, place.subdir("root"));
    DROVER_CHECK(move_entries(*root, kept));
    return {};
}

void RootFiles::collect() const {
    const auto all = Directory::open(dir_);
    if (!all) return;
    for (const auto& name : all->list().value_or(std::vector<std::string>())) {
        const auto link = all->find(join_path(name, kAllocLink));
        if (!link) continue;  // keep() is creating it
        const auto alloc = Directory::open(link->link_target().value_or("") + "/");
        if (!alloc && alloc.error().code() == Code::NotFound)
            static_cast<void>(all->remove_all(name));  // or next time
    }
}

}  // namespace drover::drivers::oci
