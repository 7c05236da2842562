// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/bundle_files.h"

#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "drivers/common/mount_flags.h"

namespace drover::drivers::oci {
namespace {

// Once a bind mount has any flag, runc sets exactly the given ones.
Status find_source_options(Bundle& bundle) {
    for (BindMount& mount : bundle.mounts) {
        if (!mount.type.empty()) continue;
        auto found = mount_restrictions(mount.source);
        if (!found) {
            // The runtime reports a missing source, and does not remount a plain writable volume.
            if (found.error().code() == Code::NotFound || std::ranges::count(mount.options, "ro") == 0)
                continue;
            return std::move(found).error().context("mount " + mount.destination);
        }
        mount.source_options = std::move(found->options);
        struct stat info {};
        // trusted path: only its type is read
        mount.is_file = ::stat(mount.source.c_str(), &info) == 0 && !S_ISDIR(info.st_mode);
        // In a user namespace, the kernel refuses to drop any.
        if (mount.holds_programs && !bundle.id_map) std::erase(mount.source_options, "noexec");
    }
    return {};
}

}  // namespace

constexpr const char* kScratchLink = "scratch";

Result<std::string> make_writable_dir(const std::string& dir, const sdk::TaskConfig& task) {
    DROVER_CHECK(make_dirs(dir, 0700));
    if (task.scratch_dir.empty()) return dir;
    DROVER_TRY(const auto scratch, Directory::open(task.scratch_dir));
    DROVER_TRY(const auto bundle, Directory::open(dir));
    const std::string name = dir.substr(dir.rfind('/') + 1), path = join_path(task.scratch_dir, name);
    if (!bundle.exists(kScratchLink)) DROVER_CHECK(bundle.symlink(path, kScratchLink));
    DROVER_CHECK(scratch.ensure_dir(name, {0700}));
    return path;
}

std::string writable_dir(const std::string& dir) {
    const auto bundle = Directory::open(dir);
    if (!bundle) return dir;
    const auto link = bundle->find(kScratchLink);
    return link ? link->link_target().value_or(dir) : dir;
}

Status write_config(const std::string& dir, const std::string& secret, Bundle bundle) {
    DROVER_CHECK(find_source_options(bundle));
    if (std::ranges::count(bundle.hooks, "poststop", &cdi::Hook::stage) > 0)
        DROVER_CHECK(write_file(join_path(dir, kPoststopMarker), ""));
    // Write a new file and rename it over the old one. If the plugin crashed during an earlier start of this
    // task, the OCI runtime that it launched may still be reading the old file.
    const std::string linked = join_path(dir, "config.json");
    const std::string config_file = secret.empty() ? linked : secret, fresh = config_file + ".new";
    DROVER_CHECK(write_file(fresh, config_json(bundle)));
    if (::rename(fresh.c_str(), config_file.c_str()) != 0)
        return Error::from_errno(fmt::format("rename to {}", config_file));
    // If the config was written to the separate path `secret` (it contains the task's environment), link to
    // it from the bundle. The OCI runtime reads it there at start and for each exec.
    if (!secret.empty() && ::symlink(secret.c_str(), linked.c_str()) != 0 && errno != EEXIST)
        return Error::from_errno(fmt::format("symlink {}", linked));
    return {};
}

Status add_etc_file(const std::string& dir, const std::string& name, const std::string& text,
                    Bundle& bundle) {
    const ExactModes exact;  // the task's user must be able to read the file regardless of umask
    DROVER_CHECK(write_file(join_path(dir, name), text, 0644));
    bundle.mounts.push_back({join_path(dir, name), "/etc/" + name, {"ro", "nosuid", "nodev", "rprivate"}});
    return {};
}

std::string host_names(const std::string& hostname) {
    const size_t dot = hostname.find('.');
    return dot == std::string::npos || dot == 0 ? hostname : hostname + " " + hostname.substr(0, dot);
}

bool is_on_overlayfs(std::string path) {
    constexpr long kOverlayFs = 0x794c7630;
    struct statfs info {};
    while (::statfs((path + "/").c_str(), &info) != 0 && path.starts_with('/')) path.erase(path.rfind('/'));
    return info.f_type == kOverlayFs;
}

// Overlay layers cannot be stored on overlayfs. Check that here, because the mount would only report "invalid
// argument".
Status check_layers(const std::string& dir) {
    if (!is_on_overlayfs(dir)) return {};
    return make_error(
        Code::FailedPrecondition,
        "readonly_rootfs = false: cannot store overlay layers in {}, which is itself on overlayfs", dir);
}

std::string last_error(const std::string& path) {
    auto text = read_file(path, 1 << 20);
    if (!text) return "";
    std::string found;
    for (const std::string& line : split(*text, '\n')) {
        auto entry = try_parse_json(line);
        if (!entry.is_object() || !entry.contains("msg") || !entry["msg"].is_string()) continue;
        if (entry.value("level", "") == "error" || entry.value("level", "") == "fatal") found = entry["msg"];
    }
    return found;
}

}  // namespace drover::drivers::oci
