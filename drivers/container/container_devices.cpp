// SPDX-License-Identifier: Apache-2.0
#include "drivers/container/container_devices.h"

#include <algorithm>
#include <filesystem>

#include "base/json.h"
#include "base/strings.h"
#include "drivers/common/limits.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

constexpr char kNvidiaDevices[] = "NVIDIA_VISIBLE_DEVICES";

bool is_nvidia_gpu(const std::string& cdi_name) {
    return cdi_name.starts_with("nvidia.com/gpu=");
}

// NVIDIA's runtime injects any CDI device that is named in a variable or in a mount's destination.
Status refuse_cdi_requests(const json& body) {
    const auto refuse = [](const char* field, const std::string& found) {
        return make_error(Code::PermissionDenied,
                          "{}: {:?} names a CDI device; request devices with a device block", field, found);
    };
    for (const auto& entry : body.at("Env").get<std::vector<std::string>>())
        if (entry.starts_with(std::string(kNvidiaDevices) + "=") && std::ranges::count(entry, '=') > 1)
            return refuse("env", entry);
    const json& host = body.at("HostConfig");
    std::vector<std::string> targets;
    for (const json& bind : host.value("Binds", json::array()))
        targets.push_back(split(bind.get<std::string>(), ':').at(1));
    for (const json& mount : host.value("Mounts", json::array())) targets.push_back(text_at(mount, "Target"));
    for (const auto& target : targets) {
        // trusted path: no file access
        const std::string path = std::filesystem::path(target).lexically_normal();
        if (path.starts_with("/var/run/nvidia-container-devices/cdi/")) return refuse("mount", target);
    }
    return {};
}

// Appends `item` to a list, in place of the element that has the same `key`.
void replace_by_key(json& list, const char* key, json item) {
    if (list.is_array())
        std::erase_if(list.get_ref<json::array_t&>(),
                      [&](const json& old) { return text_at(old, key) == text_at(item, key); });
    list.push_back(std::move(item));
}

Status translate_cdi_edits(const cdi::Edits& edits, json& body) {
    const auto needs_daemon = [](const std::string& what) {
        return make_error(
            Code::FailedPrecondition,
            "{} requires a Docker daemon with CDI enabled (version 25 or later, with the cdi feature)", what);
    };
    if (!edits.hooks.empty()) return needs_daemon("hook " + edits.hooks.front().path);
    json& host = body["HostConfig"];
    for (const auto& node : edits.nodes) {
        if (node.type == "p" || node.permissions.empty()) return needs_daemon("device node " + node.path);
        replace_by_key(host["Devices"], "PathInContainer",
                       {{"PathOnHost", node.host_path},
                        {"PathInContainer", node.path},
                        {"CgroupPermissions", node.permissions}});
    }
    for (const auto& mount : edits.mounts) {
        if (mount.type == "tmpfs") {
            host["Tmpfs"][mount.container_path] = join(mount.options, ",");
            continue;
        }
        if (!mount.type.empty()) return needs_daemon("a mount of type " + mount.type);
        json bind{{"Type", "bind"}, {"Source", mount.host_path}, {"Target", mount.container_path}};
        for (const auto& option : mount.options) {
            if (option == "ro" || option == "rro") bind["ReadOnly"] = true;
            if (matches_any({"*private", "*slave", "*shared"}, option))
                bind["BindOptions"]["Propagation"] = option;
        }
        replace_by_key(host["Mounts"], "Target", std::move(bind));
    }
    for (const uint32_t group : edits.groups) host["GroupAdd"].push_back(std::to_string(group));
    auto env = body["Env"].get<std::vector<std::string>>();
    edits.apply_env(env);
    body["Env"] = env;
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

Status add_device_support(const sdk::TaskConfig& task, const ContainerFacts& facts, json& body) {
    DROVER_CHECK(refuse_cdi_requests(body));
    json& host = body["HostConfig"];
    const bool has_devices = !task.devices.empty() || !task.device_env.empty() || !task.cdi_devices.empty();
    if (has_devices && !host.contains("ShmSize")) host["ShmSize"] = shared_memory_bytes(task.resources);
    if (gets_unlimited_memlock(task)) {
        json& limits = host["Ulimits"];
        if (std::none_of(limits.begin(), limits.end(),
                         [](const json& limit) { return text_at(limit, "Name") == "memlock"; }))
            limits.push_back({{"Name", "memlock"}, {"Soft", -1}, {"Hard", -1}});
    }
    const auto names = docker_cdi_devices(task, facts);
    if (names.empty()) return {};
    if (!facts.daemon_supports_cdi)
        return translate_cdi_edits(facts.cdi_edits, body).context("CDI device " + join(names, ", "));
    host["DeviceRequests"].push_back({{"Driver", "cdi"}, {"DeviceIDs", names}});
    return {};
}

}  // namespace drover::drivers
