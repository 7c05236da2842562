// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/ownership.h"

#include "agent/allocdir/task_files.h"
#include "agent/allocdir/tree_walk.h"

namespace drover::agent {
namespace {

Status change_owners(Result<Directory> top, Owner owner,
                     const std::function<bool(const Directory::Entry&)>& selected) {
    if (!top) return {};  // the directory is missing, or the task has replaced it
    TreeWalk walk;
    DROVER_CHECK(walk.enter(std::move(*top)));
    while (true) {
        DROVER_TRY(const auto entry, walk.next());
        if (!entry) return {};
        const bool is_device = S_ISCHR(entry->mode) || S_ISBLK(entry->mode);
        if (entry->owner.uid != owner.uid && !is_device && selected(*entry))
            DROVER_CHECK(entry->set_owner(owner));
    }
}

// Returns false for a file with several hard links, since one of them may be outside the allocation.
bool has_one_name(const Directory::Entry& entry) {
    return S_ISDIR(entry.mode) || entry.link_count == 1;
}

}  // namespace

Status inherit_files(const std::string& alloc_dir, const InheritingTask& target) {
    if (target.owner.uid == 0) return {};
    DROVER_TRY(const auto alloc, Directory::open(alloc_dir));
    const auto local = alloc.subdir(target.task + "/local");
    if (!local) return {};
    const uid_t previous = local->self().owner.uid;
    const bool unrecorded =
        previous == 0 || (alloc.exists(target.task + "/secrets") && !task_file_owner(alloc_dir, target.task));
    if (previous == target.owner.uid && !unrecorded) return {};

    const auto is_inherited = [&](const Directory::Entry& entry) {
        if (entry.owner.uid == 0) return unrecorded && target.takes_root_files && has_one_name(entry);
        return entry.owner.uid == previous || (unrecorded && has_one_name(entry));
    };
    for (const char* own : {"/local", "/secrets", "/tmp"})
        DROVER_CHECK(change_owners(alloc.subdir(target.task + own), target.owner, is_inherited));

    const bool previous_left = !target.is_sibling(previous);
    return change_owners(alloc.subdir("alloc"), target.owner, [&](const Directory::Entry& entry) {
        const auto path = entry.path.substr(alloc_dir.size()) + "/";
        if (path == "/alloc/data/" || path == "/alloc/tmp/" || path.starts_with("/alloc/logs/")) return false;
        return entry.owner.uid == 0 ? is_inherited(entry) : entry.owner.uid == previous && previous_left;
    });
}

}  // namespace drover::agent
