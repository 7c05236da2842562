// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/work_dir.h"

#include "base/files.h"
#include "drivers/common/command_path.h"

namespace drover::drivers::oci {

bool needs_user_to_enter(const sdk::TaskConfig& task, const Bundle& bundle) {
    std::vector<ViewEntry> volumes;
    volumes.reserve(task.mounts.size());
    for (const auto& mount : task.mounts) volumes.push_back({mount.task_path, mount.host_path + "/"});
    std::ranges::stable_sort(volumes, std::greater(),
                             [](const ViewEntry& entry) { return path_depth(entry.task_path); });
    // The root of a user namespace is a stranger to any file server.
    if (bundle.id_map && !bundle.id_map->own_uids.empty() && find_in_view(bundle.work_dir, volumes))
        return true;
    return is_hidden_from_root(bundle.work_dir + kWorkDirLauncher, volumes);  // any name will do
}

Status enter_work_dir_as_user(const std::string& shim, const std::string& dir, CommandLookup lookup,
                              Bundle& bundle) {
    DROVER_TRY(const std::string program, read_file(shim));
    DROVER_TRY(const auto files, Directory::open(dir));
    DROVER_CHECK(files.write("start", program, {0755}));
    if (const auto root = Directory::open(bundle.root))
        DROVER_CHECK(root->remove_all(kWorkDirLauncher));  // an image may have a symlink there
    bundle.mounts.push_back({.source = dir + "/start",
                             .destination = kWorkDirLauncher,
                             .options = {"ro", "rprivate"},
                             .holds_programs = true});
    bundle.args.insert(
        bundle.args.begin(),
        {kWorkDirLauncher, lookup == CommandLookup::TaskFirst ? "chdir-search" : "chdir", bundle.work_dir});
    bundle.work_dir = "/";
    return {};
}

}  // namespace drover::drivers::oci
