// SPDX-License-Identifier: Apache-2.0
#include "drivers/container/container_devices.h"

#include <algorithm>
#include <filesystem>

#include "base/strings.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"

namespace drover::drivers {
namespace {

constexpr char kNvidiaDevices[] = "NVIDIA_VISIBLE_DEVICES";

bool is_nvidia_gpu(const std::string& cdi_name) {
    return cdi_name.starts_with("nvidia.com/gpu=");
}

// NVIDIA's runtime injects any CDI device that is named in a variable or in a mount's destination.
Status refuse_cdi_requests(const sdk::TaskConfig& task, const ContainerSpec& spec) {
    const auto refuse = [](const char* field, const std::string& found) {
        return make_error(Code::PermissionDenied,
                          "{}: {:?} names a CDI device; request devices with a device block", field, found);
    };
    for (const auto& entry : spec.env)
        if (entry.starts_with(std::string(kNvidiaDevices) + "=") && std::ranges::count(entry, '=') > 1)
            return refuse("env", entry);
    std::vector<std::string> targets;
    std::ranges::transform(spec.binds, std::back_inserter(targets), &ContainerBind::target);
    std::ranges::transform(spec.mounts, std::back_inserter(targets), &DockerMount::target);
    // Its other entries name GPUs by their UUIDs.
    const std::string list =
        std::string("/var/run/nvidia-container-devices/") + (is_isolated(task) ? "" : "cdi/");
    for (const auto& target : targets) {
        // trusted path: no file access
        const std::string path = std::filesystem::path(target).lexically_normal();
        if (path.starts_with(list)) return refuse("mount", target);
    }
    return {};
}

Status translate_cdi_edits(const cdi::Edits& edits, ContainerSpec& spec) {
    const auto needs_daemon = [](const std::string& what) {
        return make_error(
            Code::FailedPrecondition,
            "{} requires a Docker daemon with CDI enabled (version 25 or later, with the cdi feature)", what);
    };
    if (!edits.hooks.empty()) return needs_daemon("hook " + edits.hooks.front().path);
    for (const auto& node : edits.nodes) {
        if (node.type == "p" || node.permissions.empty()) return needs_daemon("device node " + node.path);
        std::erase_if(spec.devices, [&](const DockerDevice& old) { return old.container_path == node.path; });
        spec.devices.push_back({node.host_path, node.path, node.permissions});
    }
    for (const auto& mount : edits.mounts) {
        if (mount.type == "tmpfs") {
            spec.tmpfs[mount.container_path] = join(mount.options, ",");
            continue;
        }
        if (!mount.type.empty()) return needs_daemon("a mount of type " + mount.type);
        DockerMount bind{"bind", mount.container_path, mount.host_path, false, {}, {}, {}};
        for (const auto& option : mount.options) {
            if (option == "ro" || option == "rro") bind.readonly = true;
            if (matches_any({"*private", "*slave", "*shared"}, option))
                bind.bind_options = DockerBindOptions{option};
        }
        std::erase_if(spec.mounts, [&](const DockerMount& old) { return old.target == bind.target; });
        spec.mounts.push_back(std::move(bind));
    }
    for (const uint32_t group : edits.groups) spec.groups.push_back(std::to_string(group));
    edits.apply_env(spec.env);
    return {};
}

}  // namespace

std::vector<std::string> docker_cdi_devices(const sdk::TaskConfig& task, const ContainerFacts& facts) {
    auto names = task.cdi_devices;
    if (!gets_gpus_through_cdi(task, facts) && task.device_env.contains(kNvidiaDevices))
        std::erase_if(names, is_nvidia_gpu);
    return names;
}

bool gets_gpus_through_cdi(const sdk::TaskConfig& task, const ContainerFacts& facts) {
    const auto gpus = task.device_env.find(kNvidiaDevices);
    return facts.daemon_supports_cdi && gpus != task.device_env.end() &&
           std::ranges::count_if(task.cdi_devices, is_nvidia_gpu) >= std::ssize(split(gpus->second, ','));
}

Status add_device_support(const sdk::TaskConfig& task, const ContainerFacts& facts, ContainerSpec& spec) {
    DROVER_CHECK(refuse_cdi_requests(task, spec));
    const bool has_devices = !task.devices.empty() || !task.device_env.empty() || !task.cdi_devices.empty();
    if (has_devices && spec.shm_bytes == 0) spec.shm_bytes = shared_memory_bytes(task.resources);
    if (gets_unlimited_memlock(task) &&
        std::ranges::count(spec.ulimits, "memlock", &ContainerUlimit::name) == 0)
        spec.ulimits.push_back({"memlock", -1, -1});
    const auto names = docker_cdi_devices(task, facts);
    if (names.empty()) return {};
    if (!facts.daemon_supports_cdi)
        return translate_cdi_edits(facts.cdi_edits, spec).context("CDI device " + join(names, ", "));
    spec.cdi_devices = names;
    return {};
}

}  // namespace drover::drivers
