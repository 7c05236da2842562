// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/mount_targets.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <span>

#include "base/directory.h"
#include "base/strings.h"

namespace drover::drivers {
namespace {

constexpr int kTargetLinksMax = 40;

// Returns the content of the link at `path`, or nothing if there is no link.
Result<std::optional<std::string>> link_at(const std::string& path, std::span<const PlannedMount> mounted) {
    for (const auto& mount : std::views::reverse(mounted)) {
        if (!(path + "/").starts_with(mount.target + "/")) continue;
        if (!mount.source.starts_with('/')) break;
        const auto dir = Directory::open(mount.source + "/");
        if (!dir) break;
        const auto entry = dir->find(path.substr(mount.target.size()));
        if (!entry || !S_ISLNK(entry->mode)) break;
        if (!mount.is_image)
            return make_error(Code::PermissionDenied, "{} is a symbolic link; mount at a real directory",
                              path);
        DROVER_TRY(auto content, entry->link_target());
        return std::optional(std::move(content));
    }
    return std::optional<std::string>();
}

Result<std::string> resolve_target(const std::string& target, std::span<const PlannedMount> mounted) {
    std::string resolved;
    auto pending = split(target, '/');
    for (int links = 0; !pending.empty();) {
        const std::string name = pending.front();
        pending.erase(pending.begin());
        if (name == ".." && !resolved.empty()) resolved.erase(resolved.rfind('/'));
        if (name.empty() || name == "." || name == "..") continue;
        const auto next = fmt::format("{}/{}", resolved, name);
        DROVER_TRY(const auto link, link_at(next, mounted));
        if (!link) {
            resolved = next;
            continue;
        }
        if (++links > kTargetLinksMax)
            return Error(Code::InvalidArgument, "too many levels of symbolic links");
        if (link->starts_with('/')) resolved.clear();
        const auto parts = split(*link, '/');
        pending.insert(pending.begin(), parts.begin(), parts.end());
    }
    return resolved;
}

}  // namespace

Result<std::vector<std::string>> resolve_mount_targets(const std::string& root,
                                                       std::vector<PlannedMount> mounts) {
    std::vector<PlannedMount> mounted = {{root, "", true}};
    std::vector<std::string> targets;
    for (auto& mount : mounts) {
        DROVER_TRY(mount.target, resolve_target(mount.target, mounted).context("mount " + mount.target));
        targets.push_back(mount.target.empty() ? "/" : mount.target);
        mounted.push_back(std::move(mount));
    }
    return targets;
}

}  // namespace drover::drivers
