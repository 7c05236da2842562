// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/task_files.h"

#include <algorithm>

#include "base/files.h"
#include "base/hidden_paths.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/common/command_path.h"

namespace drover::drivers::oci {
namespace {

constexpr size_t kRootMountsMax = 4096, kRootLinksMax = 32'768;

// Removes the elements at `path` from a list of entries or links, and returns the last one.
template <class T>
std::optional<T> take_at(std::vector<T>& list, const std::string& path) {
    std::optional<T> taken;
    std::erase_if(list, [&](const T& each) {
        if (each.destination == path) taken = each;
        return each.destination == path;
    });
    return taken;
}

void sort_by_depth(HostView& root) {
    std::ranges::stable_sort(root.entries, {},
                             [](const auto& entry) { return path_depth(entry.destination); });
}

class RootMerger {
 public:
    RootMerger(HostView& root, const std::vector<std::string>& hidden, bool merge_directories)
        : root_(root), hidden_(hidden), host_(view_of(root)), merge_directories_(merge_directories) {}

    // Adds the task's file `name` of `parent` at the container path `path`.
    Status add(const Directory& parent, const std::string& name, const std::string& path) {
        DROVER_TRY(auto file, parent.find(name));
        const auto is_below = [prefix = path + "/"](const auto& each) {
            return each.destination.starts_with(prefix);
        };
        const auto mount = take_at(root_.entries, path);
        const auto link = take_at(root_.symlinks, path);
        if (S_ISDIR(file.mode) && merge_directories_) {
            if (mount || link) DROVER_CHECK(expand(path, link));
            if (std::ranges::any_of(root_.entries, is_below) ||
                std::ranges::any_of(root_.symlinks, is_below)) {
                DROVER_TRY(const auto dir, Directory::from(std::move(file)));
                DROVER_TRY(const auto names, dir.list());
                for (const auto& child : names) DROVER_CHECK(add(dir, child, join_path(path, child)));
                return {};
            }
        }
        std::erase_if(root_.entries, is_below);
        std::erase_if(root_.symlinks, is_below);
        return append(file, path, true);
    }

    Status replace(const std::string& source, const std::string& path) {
        const auto parent = path.substr(0, path.rfind('/'));
        // A task's own directory at `parent` stays, and the runtime creates the mount point there.
        const auto entry = std::ranges::find(root_.entries, parent, &HostView::Entry::destination);
        if (entry != root_.entries.end() && !entry->writable) {
            // At the same depth, so that relative links in the directory keep their meaning.
            entry->destination = parent + ".host";
            DROVER_CHECK(expand(parent, HostView::Symlink{entry->source, parent, entry->destination}));
        }
        take_at(root_.entries, path);
        take_at(root_.symlinks, path);
        root_.entries.push_back({.source = source, .destination = path, .is_directory = false});
        return {};
    }

    Status add_mount_point(const HostView::Entry& placeholder) {
        const std::string& path = placeholder.destination;
        for (size_t end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1)) {
            const std::string parent = path.substr(0, end);
            const auto entry = std::ranges::find(root_.entries, parent, &HostView::Entry::destination);
            if (entry != root_.entries.end() && entry->writable) return {};  // the task's own directory
            const auto mount = take_at(root_.entries, parent);
            const auto link = take_at(root_.symlinks, parent);
            if (mount || link) DROVER_CHECK(expand(parent, link));
        }
        take_at(root_.symlinks, path);  // one that leads nowhere
        root_.entries.push_back(placeholder);
        return {};
    }

 private:
    // Adds the entries of the host directory at `path`. If that was a link, such as /bin, they become links
    // into its target, which cost less than mounts.
    Status expand(const std::string& path, const std::optional<HostView::Symlink>& link) {
        auto found = find_in_view(path, host_);
        if (!found || !is_public_directory(*found)) return {};
        DROVER_TRY(const auto dir, Directory::from(std::move(*found)));
        DROVER_TRY(const auto names, dir.list());
        for (const auto& name : names) {
            const auto destination = join_path(path, name);
            const auto file = dir.find(name);
            if (!file || std::ranges::count(host_, destination, &ViewEntry::task_path) > 0) continue;
            if (!link) {
                DROVER_CHECK(append(*file, destination, false));
                continue;
            }
            const auto target = link->target.starts_with('/') ? link->target : "../" + link->target;
            root_.symlinks.push_back({file->path, destination, join_path(target, name)});
        }
        return check_limits(path);
    }

    bool is_public_directory(const Directory::Entry& file) const {
        return S_ISDIR(file.mode) && (file.mode & S_IROTH) && (file.mode & S_IXOTH) &&
               std::ranges::count(hidden_below(file.path, hidden_), "") == 0;
    }

    Status append(const Directory::Entry& file, const std::string& path, bool writable) {
        if (const auto target = file.link_target())
            root_.symlinks.push_back({file.path, path, *target});
        else
            root_.entries.push_back({file.path, path, S_ISDIR(file.mode), writable});
        return check_limits(path);
    }

    Status check_limits(const std::string& path) const {
        if (root_.entries.size() <= kRootMountsMax && root_.symlinks.size() <= kRootLinksMax) return {};
        return make_error(Code::ResourceExhausted,
                          "{}: the task's root needs more than {} mounts or {} links; move the task's files "
                          "below local/",
                          path, kRootMountsMax, kRootLinksMax);
    }

    HostView& root_;
    const std::vector<std::string>& hidden_;
    const std::vector<ViewEntry> host_;  // the root without the task's files
    const bool merge_directories_;
};

}  // namespace

Status add_task_files(const std::string& task_dir, const std::vector<std::string>& hidden, HostView& root) {
    // Resolve only the allocation's directory, which no task can replace.
    const size_t slash = task_dir.rfind('/');
    DROVER_TRY(const auto alloc_dir, real_path(task_dir.substr(0, slash)));
    DROVER_TRY(const auto dir, Directory::open(alloc_dir + task_dir.substr(slash)));
    DROVER_TRY(auto names, dir.list());
    std::erase_if(names, [](const auto& name) { return name == "private" || is_standard_directory(name); });
    if (names.empty()) return {};
    // The directory of an adopted task is Nomad's complete chroot. Merging it would take a mount per file.
    const bool is_nomad_chroot = dir.exists("executor.out") && dir.exists("proc");
    RootMerger merger(root, hidden, !is_nomad_chroot);
    root.task_writable_dir = dir.path();
    for (const auto& name : names) DROVER_CHECK(merger.add(dir, name, "/" + name));
    sort_by_depth(root);
    return {};
}

Status add_mount_point(const HostView::Entry& placeholder, const std::vector<std::string>& hidden,
                       HostView& root) {
    DROVER_CHECK(RootMerger(root, hidden, true).add_mount_point(placeholder));
    sort_by_depth(root);
    return {};
}

Status replace_root_file(const std::string& source, const std::string& path,
                         const std::vector<std::string>& hidden, HostView& root) {
    DROVER_CHECK(RootMerger(root, hidden, true).replace(source, path));
    sort_by_depth(root);
    return {};
}

}  // namespace drover::drivers::oci
