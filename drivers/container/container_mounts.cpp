// SPDX-License-Identifier: Apache-2.0
// What a container sees of the machine: the task's directories always, the operator's volumes, and of the
// job's own wishes only what stays inside the allocation, unless the agent enables volumes.
#include <sys/stat.h>

#include <algorithm>
#include <cctype>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/common/command_path.h"
#include "drivers/container/container_spec.h"

namespace drover::drivers {
namespace {

// The options of a bind, with the label that the agent's config has for all.
std::string labelled(const std::string& options, const DockerPluginConfig& plugin) {
    if (!plugin.volumes || plugin.volumes->selinuxlabel.empty()) return options;
    return options + (options.empty() ? "" : ",") + plugin.volumes->selinuxlabel;
}

Result<std::string> propagation(const std::string& mode) {
    if (mode.empty() || mode == "private") return std::string("rprivate");
    if (mode == "host-to-task") return std::string("rslave");
    if (mode == "bidirectional") return std::string("rshared");
    return invalid(
        fmt::format("propagation_mode: expected private, host-to-task or bidirectional, found \"{}\"", mode));
}

// Where a host path of the job leads; paths out of the allocation are for agents that enable volumes. So are
// the allocation's directory and a task's as a whole: who has those can put links in the place of what later
// tasks mount.
Result<std::string> host_path(const sdk::TaskConfig& task, const std::string& path,
                              const DockerPluginConfig& plugin, std::string_view field) {
    if (path.empty()) return invalid(fmt::format("{}: the host path is empty", field));
    std::string found = path;
    if (path[0] != '/') {
        DROVER_TRY(found, path_in_alloc(task, path, field));
    }
    if (plugin.volumes_enabled()) return found;
    if (path[0] == '/') found = real_path(path).value_or("");  // what is missing is nowhere
    DROVER_TRY(const std::string alloc, real_path(task.alloc_dir));
    if (!is_inside(found, alloc))
        return Error(
            Code::PermissionDenied,
            fmt::format(
                "{}: volumes are not enabled on this agent; cannot mount host path \"{}\" (volumes.enabled)",
                field, path));
    const std::string within = found.substr(std::min(found.size(), alloc.size() + 1));
    if (within != "alloc" && within.find('/') == std::string::npos)
        return Error(
            Code::PermissionDenied,
            fmt::format("{}: \"{}\" is a whole directory of the allocation, and volumes are not enabled on "
                        "this agent; mount a path inside it, such as \"local\", or set volumes.enabled",
                        field, path));
    DROVER_CHECK(check_not_private(task, found, field));
    return found;
}

// The path to give the daemon for a resolved path in the allocation.
Result<std::string> bind_source(const std::string& path, const ContainerFacts& facts) {
    if (!facts.pins) return path;
    DROVER_TRY(const auto root, Directory::open("/"));
    if (!root.exists(path)) DROVER_CHECK(root.ensure_dir(path, {.mode = 0755}));
    DROVER_TRY(auto file, find_resolved(path));
    return facts.pins->add(std::move(file));
}

// Shared propagation copies a container's mounts to the host, where read-only ones arrive writable.
Status check_propagation(const std::string& target, const std::string& options,
                         const DockerTaskConfig& config, const DockerPluginConfig& plugin) {
    if (config.privileged || plugin.volumes_enabled()) return {};
    for (const std::string& option : split(options, ','))
        if (option.ends_with("shared"))
            return make_error(
                Code::PermissionDenied,
                "mount {}: {:?} propagation needs a privileged task, or volumes.enabled on this agent",
                target, option);
    return {};
}

// "host:container[:options]"
Status add_volume(const sdk::TaskConfig& task, const std::string& text, const DockerTaskConfig& config,
                  const DockerPluginConfig& plugin, const ContainerFacts& facts, ContainerSpec& spec) {
    DROVER_TRY(const auto bind, parse_container_volume(text));
    const std::string options = labelled(bind.options, plugin);
    DROVER_CHECK(check_propagation(bind.target, options, config, plugin));
    if (!config.volume_driver.empty()) {
        if (facts.namespaced_volumes && bind.source[0] != '/')
            DROVER_CHECK(check_volume_name(bind.source).context("volumes"));
        else if (!plugin.volumes_enabled())
            return Error(Code::PermissionDenied,
                         "volume_driver: volumes are not enabled on this agent; only the allocation's "
                         "directories can be mounted (volumes.enabled)");
        spec.binds.push_back({bind.source, bind.target, options});
        return {};
    }
    DROVER_TRY(std::string source, host_path(task, bind.source, plugin, "volumes"));
    DROVER_TRY(source, bind_source(source, facts));
    spec.binds.push_back({source, bind.target, options});
    return {};
}

Result<DockerMount> bind_mount(const sdk::TaskConfig& task, const DockerMount& mount,
                               const DockerPluginConfig& plugin, const ContainerFacts& facts) {
    DROVER_TRY(std::string source, host_path(task, mount.source, plugin, "mount"));
    if (!real_path(source))
        return Error(Code::NotFound, fmt::format("mount {}: \"{}\" does not exist", mount.target, source));
    DockerMount out = mount;
    DROVER_TRY(out.source, bind_source(source, facts));
    return out;
}

Result<DockerMount> job_mount(const sdk::TaskConfig& task, const DockerMount& mount,
                              const DockerPluginConfig& plugin, const ContainerFacts& facts) {
    DROVER_CHECK(check_container_mount_target(mount.target));
    if (mount.type == "bind") return bind_mount(task, mount, plugin, facts);
    if (mount.type == "tmpfs") {
        if (!mount.source.empty())
            return invalid(fmt::format("mount {}: a tmpfs mount must not have a source", mount.target));
        return mount;
    }
    if (mount.type != "volume")
        return invalid(fmt::format("mount {}: type: expected bind, volume or tmpfs, found \"{}\"",
                                   mount.target, mount.type));
    if (facts.namespaced_volumes) {
        if (!mount.source.empty())
            DROVER_CHECK(check_volume_name(mount.source).context("mount " + mount.target));
        return mount;
    }
    if (mount.source.find('/') != std::string::npos)
        return invalid(
            fmt::format("mount {}: source: \"{}\" is not a valid volume name", mount.target, mount.source));
    // Any name is that of another job's volume, and a volume driver's options can name any path of the
    // machine.
    if (!plugin.volumes_enabled())
        return Error(Code::PermissionDenied, fmt::format("mount {}: volumes are not enabled on this agent; "
                                                         "cannot mount volume \"{}\" (volumes.enabled)",
                                                         mount.target, mount.source));
    return mount;
}

Status add_devices(const sdk::TaskConfig& task, const DockerTaskConfig& config, ContainerSpec& spec) {
    auto add = [&](const std::string& outside, const std::string& within,
                   const std::string& permissions) -> Status {
        if (permissions.find_first_not_of("rwm") != std::string::npos)
            return invalid(
                fmt::format("devices: cgroup_permissions: expected a combination of r, w and m, found \"{}\"",
                            permissions));
        if (!path_exists(outside))  // trusted path: existence check only
            return Error(Code::NotFound, fmt::format("devices: \"{}\" does not exist", outside));
        spec.devices.push_back(
            {outside, within.empty() ? outside : within, permissions.empty() ? "rwm" : permissions});
        return {};
    };
    for (const DockerDevice& node : config.devices)
        DROVER_CHECK(add(node.host_path, node.container_path, node.cgroup_permissions));
    for (const sdk::DeviceNode& node : task.devices)
        DROVER_CHECK(add(node.host_path, node.task_path, node.cgroup_permissions));
    return {};
}

// As the daemon takes them; what it refuses names nothing.
bool is_volume_name(const std::string& name) {
    auto fits = [](unsigned char c) { return std::isalnum(c) || c == '_' || c == '.' || c == '-'; };
    return !name.empty() && std::isalnum(static_cast<unsigned char>(name[0])) &&
           std::all_of(name.begin(), name.end(), fits);
}

}  // namespace

Status check_volume_name(const std::string& name) {
    constexpr size_t kVolumeNameBytesMax = 240;
    if (is_volume_name(name) && name.size() <= kVolumeNameBytesMax) return {};
    return invalid(
        fmt::format("expected a volume name of at most {} letters, digits, \"_\", \".\" and \"-\" that "
                    "begins with a letter or digit, found {:?}",
                    kVolumeNameBytesMax, name.substr(0, kVolumeNameBytesMax + 1)));
}

std::vector<std::string> named_volumes(const ContainerSpec& spec) {
    std::vector<std::string> out;
    auto add = [&](const std::string& name) {
        if (is_volume_name(name)) out.push_back(name);
    };
    for (const auto& bind : spec.binds) add(bind.source);
    for (const auto& mount : spec.mounts)
        if (mount.type == "volume") add(mount.source);
    return out;
}

Status add_mounts(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                  const DockerPluginConfig& plugin, const ContainerFacts& facts, ContainerSpec& spec) {
    DROVER_CHECK(check_task_dirs(task));
    const std::string label = labelled("", plugin);
    spec.binds.push_back({task.shared_alloc_dir(), "/alloc", label});
    spec.binds.push_back({task.task_dir() + "/local", "/local", label});
    spec.binds.push_back({task.task_dir() + "/secrets", "/secrets", label});
    if (const auto alloc = real_path(task.alloc_dir); alloc && !is_missing(*alloc + "/alloc/logs")) {
        DROVER_TRY(const std::string logs, bind_source(*alloc + "/alloc/logs", facts));
        spec.binds.push_back({logs, "/alloc/logs", labelled("ro", plugin)});
    }
    if (!facts.resolv_conf.empty()) spec.binds.push_back({facts.resolv_conf, "/etc/resolv.conf", "ro"});
    if (!facts.hosts.empty()) spec.binds.push_back({facts.hosts, "/etc/hosts", "ro"});
    for (const std::string& text : config.volumes)
        DROVER_CHECK(add_volume(task, text, config, plugin, facts, spec));

    for (const auto* list : {&config.mount, &config.mounts}) {
        for (const DockerMount& mount : *list) {
            if (mount.bind_options)
                DROVER_CHECK(
                    check_propagation(mount.target, mount.bind_options->propagation, config, plugin));
            DROVER_TRY(auto made, job_mount(task, mount, plugin, facts));
            spec.mounts.push_back(std::move(made));
        }
    }
    for (const sdk::Mount& mount : task.mounts) {
        if (mount.task_path.empty() || mount.task_path[0] != '/')
            return invalid(fmt::format("mount: \"{}\" is not an absolute path", mount.task_path));
        if (!path_exists(mount.host_path))  // trusted path: from the agent
            return Error(Code::NotFound,
                         fmt::format("mount {}: \"{}\" does not exist", mount.task_path, mount.host_path));
        DROVER_TRY(std::string mode, propagation(mount.propagation_mode));
        spec.mounts.push_back(
            {"bind", mount.task_path, mount.host_path, mount.read_only, DockerBindOptions{mode}, {}, {}});
    }
    return add_devices(task, config, spec);
}

}  // namespace drover::drivers
