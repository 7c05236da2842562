// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/root_guards.h"

#include <sys/stat.h>

#include <algorithm>

#include "base/files.h"
#include "base/hidden_paths.h"
#include "drivers/common/alloc_files.h"

namespace drover::drivers::oci {
namespace {

// Truncates `suffix`, a path below `source`, after the first directory that other users may not enter. In a
// user namespace, the OCI runtime cannot reach a path inside such a directory, so it has to mask the whole
// directory.
std::string reachable_suffix(const std::string& source, const std::string& suffix) {
    for (size_t end = suffix.find('/'); end != std::string::npos; end = suffix.find('/', end + 1))
        if (const auto dir = Directory::open(source + suffix.substr(0, end));
            dir && !(dir->self().mode & S_IXOTH))
            return suffix.substr(0, end);
    return suffix;
}

// Returns true if the container path `path` belongs to a mount nested inside the mount `entry`. Such a path
// must not be masked, since that would hide the nested mount's files instead of the host's.
bool is_covered(const std::string& path, const HostView::Entry& entry, const Bundle& bundle) {
    return std::ranges::any_of(bundle.mounts, [&](const BindMount& mount) {
        return path_depth(mount.destination) > path_depth(entry.destination) &&
               (path + "/").starts_with(mount.destination + "/");
    });
}

}  // namespace

std::vector<std::string> paths_to_mask(const Bundle& bundle, const HostView& host,
                                       const std::vector<std::string>& hidden) {
    std::vector<std::string> paths;
    for (const HostView::Entry& entry : host.entries) {
        if (host.is_task_writable(entry.source)) continue;
        for (std::string suffix : hidden_below(entry.source, hidden)) {
            if (bundle.id_map) suffix = reachable_suffix(entry.source, suffix);
            const std::string path =
                suffix.empty() ? entry.destination : join_path(entry.destination, suffix);
            if (!is_covered(path, entry, bundle)) paths.push_back(path);
        }
    }
    return paths;
}

Status pin_task_writable(const HostView& host, const std::string& dir, Bundle& bundle) {
    PinnedFiles pins(dir);
    const auto pin = [&](std::string& source) -> Status {
        if (!host.is_task_writable(source)) return {};
        DROVER_TRY(auto file, find_resolved(source));
        DROVER_TRY(source, pins.add(std::move(file)));
        return {};
    };
    for (BindMount& mount : bundle.mounts) DROVER_CHECK(pin(mount.source));
    for (Overlay& overlay : bundle.overlays) DROVER_CHECK(pin(overlay.lower));
    return pins.mount();
}

}  // namespace drover::drivers::oci
