// SPDX-License-Identifier: Apache-2.0
#include "cdi/registry.h"

#include <sys/stat.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/files.h"
#include "base/strings.h"
#include "cdi/limits.h"

namespace drover::cdi {
namespace {

Result<std::string> read_spec_file(const std::string& path) {
    struct stat info {};
    if (::stat(path.c_str(), &info) != 0) return Error::from_errno(path);
    // Hooks run as root, and opening a FIFO would block.
    if (!S_ISREG(info.st_mode) || (info.st_mode & S_IWOTH))
        return make_error(Code::PermissionDenied, "{}: expected a regular file that is not world-writable",
                          path);
    return read_file(path, kFileBytesMax);
}

Status merge_edits(const Edits& from, Edits& to) {
    if (!from.unsupported.empty())
        return make_error(Code::FailedPrecondition, "{} is not supported", from.unsupported);
    for (const auto& mount : from.mounts) {
        if (mount.type.empty() && !path_exists(mount.host_path))
            return make_error(Code::NotFound,
                              "{} does not exist; start the service that creates it, or regenerate the file",
                              mount.host_path);
        std::erase_if(to.mounts,
                      [&](const Mount& old) { return old.container_path == mount.container_path; });
        to.mounts.push_back(mount);
    }
    for (const auto& node : from.nodes) {
        std::erase_if(to.nodes, [&](const DeviceNode& old) { return old.path == node.path; });
        to.nodes.push_back(node);
    }
    from.apply_env(to.env);
    to.hooks.insert(to.hooks.end(), from.hooks.begin(), from.hooks.end());
    for (const uint32_t group : from.groups)
        if (std::ranges::count(to.groups, group) == 0) to.groups.push_back(group);
    return {};
}

}  // namespace

Registry Registry::load(const std::string& root) {
    Registry registry;
    registry.reload(root);
    return registry;
}

size_t Registry::reload(const std::string& root) {
    const Files earlier = std::exchange(files_, {});
    devices_.clear();
    errors_.clear();
    for (const char* dir : {"/etc/cdi", "/var/run/cdi"}) load_directory(root + dir, earlier);
    return static_cast<size_t>(std::ranges::count_if(files_, [&](const auto& file) {
        return !earlier.contains(file.first) || earlier.at(file.first) != file.second;
    }));
}

void Registry::load_directory(const std::string& dir, const Files& earlier) {
    auto files = list_dir(dir);
    if (!files) {
        if (files.error().code() != Code::NotFound) errors_.push_back(files.error().message());
        return;
    }
    std::erase_if(
        *files, [](const std::string& name) { return !name.ends_with(".json") && !name.ends_with(".yaml"); });
    if (files->size() > kFilesMax)
        return errors_.push_back(
            fmt::format("{}: expected at most {} files, found {}", dir, kFilesMax, files->size()));
    std::map<std::string, std::string> defined_in;
    for (const auto& file : *files) {
        const auto path = join_path(dir, file);
        const auto text = read_spec_file(path);
        if (!text) {
            errors_.push_back(text.error().message());
            continue;
        }
        auto& parsed = files_[path];
        if (const auto known = earlier.find(path); known != earlier.end() && known->second->text == *text)
            parsed = known->second;
        else
            parsed = std::make_shared<const File>(File{*text, parse_spec(*text).context(path)});
        if (!parsed->spec) {
            errors_.push_back(parsed->spec.error().message());
            continue;
        }
        const std::shared_ptr<const Spec> spec(parsed, &*parsed->spec);
        for (const auto& [device, edits] : spec->devices) {
            const auto name = spec->kind + "=" + device;
            if (const auto [first, fresh] = defined_in.emplace(name, path); fresh) {
                devices_[name] = {path, spec, &edits};
            } else {
                devices_.erase(name);
                errors_.push_back(fmt::format("{}: {} is also defined in {}", path, name, first->second));
            }
        }
    }
}

bool Registry::has_kind(const std::string& kind) const {
    return std::ranges::any_of(devices_,
                               [&](const auto& device) { return device.second.spec->kind == kind; });
}

Error Registry::not_found(const std::string& what) const {
    constexpr size_t kErrorsShown = 3;
    auto message = "no CDI specification in /etc/cdi or /var/run/cdi defines " + what;
    for (size_t i = 0; i < std::min(errors_.size(), kErrorsShown); ++i) message += "; skipped " + errors_[i];
    return Error(Code::NotFound, message);
}

Result<std::string> Registry::find(const std::string& kind, const std::string& id,
                                   const std::vector<std::string>& own_nodes,
                                   const std::vector<std::string>& foreign_nodes) const {
    const auto by_id = kind + "=" + id;
    std::string by_nodes;
    for (const auto& [name, entry] : devices_) {
        const auto has = [&device = entry](const std::string& path) {
            return std::ranges::count(device.edits->nodes, path, &DeviceNode::host_path) > 0 ||
                   std::ranges::count(device.spec->common.nodes, path, &DeviceNode::host_path) > 0;
        };
        if (entry.spec->kind != kind || std::ranges::any_of(foreign_nodes, has)) continue;
        if (name == by_id) return name;
        if (by_nodes.empty() && !name.ends_with("=all") && !own_nodes.empty() &&
            std::ranges::all_of(own_nodes, has))
            by_nodes = name;
    }
    if (by_nodes.empty()) return not_found(fmt::format("a device of kind {} for {} alone", kind, id));
    return by_nodes;
}

Result<Edits> Registry::resolve(const std::vector<std::string>& names) const {
    Edits out;
    std::set<const Edits*> applied;
    for (const auto& name : names) {
        const auto found = devices_.find(name);
        if (found == devices_.end()) return not_found(name);
        const Entry& device = found->second;
        for (const Edits* edits : {&device.spec->common, device.edits})
            if (applied.insert(edits).second)
                DROVER_CHECK(
                    merge_edits(*edits, out).context(fmt::format("CDI device {} in {}", name, device.file)));
    }
    return out;
}

std::string Registry::missing_mount(const std::string& name) const {
    const auto edits = resolve({name});
    return !edits && edits.error().code() == Code::NotFound ? edits.error().message() : "";
}

Result<Edits> load_edits(const std::vector<std::string>& names) {
    if (names.empty()) return Edits();
    return Registry::load().resolve(names);
}

}  // namespace drover::cdi
