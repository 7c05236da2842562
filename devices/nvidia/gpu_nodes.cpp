// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/gpu_nodes.h"

#include <fnmatch.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::devices {
namespace {

// Lines "gpu0/gi1/access 12" and "gpu0/gi1/ci0/access 13": who may open /dev/nvidia-caps/nvidia-cap<number>
// may use the instance. The GPU counts by its minor number.
std::map<std::string, std::string> mig_capabilities(const std::string& root) {
    std::map<std::string, std::string> out;
    auto text = read_file(root + "/proc/driver/nvidia-caps/mig-minors", 1 << 20);
    if (!text) return out;  // a driver without MIG
    for (const std::string& line : split(*text, '\n')) {
        const size_t space = line.find(' ');
        if (space != std::string::npos) out[line.substr(0, space)] = line.substr(space + 1);
    }
    return out;
}

// Returns the device files that select these GPUs or MIG instances.
std::vector<std::string> own_paths(const std::vector<Gpu>& gpus, const std::string& root) {
    std::vector<std::string> paths;
    std::map<std::string, std::string> capabilities;
    for (const Gpu& gpu : gpus) {
        if (!gpu.minor) continue;
        paths.push_back(fmt::format("/dev/nvidia{}", *gpu.minor));
        if (!gpu.mig) continue;
        if (capabilities.empty()) capabilities = mig_capabilities(root);
        const std::string instance = fmt::format("gpu{}/gi{}", *gpu.minor, gpu.mig->gpu);
        for (const auto& access : {instance, fmt::format("{}/ci{}", instance, gpu.mig->compute)}) {
            if (auto found = capabilities.find(access + "/access"); found != capabilities.end())
                paths.push_back("/dev/nvidia-caps/nvidia-cap" + found->second);
        }
    }
    return paths;
}

std::optional<uint64_t> uvm_major(const std::string& root) {
    for (const auto& line : split(read_file(root + "/proc/devices", 1 << 20).value_or(""), '\n'))
        if (line.ends_with(" nvidia-uvm")) return parse_uint(trim(line.substr(0, line.rfind(' '))));
    return std::nullopt;
}

// `foreign` has the device files of all the node's GPUs.
GpuCdiDevice resolve_cdi_device(const cdi::Registry& registry, const Gpu& gpu, bool is_only_gpu,
                                std::vector<std::string> foreign, const std::string& root) {
    const auto own = own_paths({gpu}, root);
    const auto is_own = [&](const std::string& path) { return std::ranges::count(own, path) > 0; };
    std::erase_if(foreign, is_own);
    auto name = registry.find(kGpuCdiKind, gpu.uuid, own, foreign);
    // Under WSL, NVIDIA's generator writes only this entry. It may predate a MIG instance.
    if (const auto all = fmt::format("{}=all", kGpuCdiKind);
        !name && is_only_gpu && !gpu.mig && registry.resolve({all}))
        name = all;
    if (!name) return {"", name.error().message()};
    const auto edits = registry.resolve({*name});
    if (!edits) return {edits.error().code() == Code::NotFound ? *name : "", edits.error().message()};
    // An outdated file can name a GPU that the node no longer has, which task_cdi_edits() refuses.
    for (const auto& node : edits->nodes)
        if (gpu.minor && ::fnmatch("/dev/nvidia[0-9]*", node.host_path.c_str(), 0) == 0 &&
            !is_own(node.host_path))
            return {"",
                    fmt::format("CDI device {} has {}, which is not {}", *name, node.host_path, gpu.uuid)};
    return {*name, ""};
}

}  // namespace

std::vector<sdk::DeviceNode> gpu_nodes(const std::vector<Gpu>& gpus, const std::string& root) {
    auto paths = own_paths(gpus, root);
    paths.insert(paths.begin(),
                 {"/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia-uvm-tools", "/dev/nvidia-modeset"});
    if (std::ranges::any_of(gpus, [](const Gpu& gpu) { return !gpu.nvlink_domain.empty() && !gpu.mig; }))
        paths.emplace_back("/dev/nvidia-caps-imex-channels/channel0");
    std::vector<sdk::DeviceNode> out;
    for (const std::string& path : paths) {
        sdk::DeviceNode node{.task_path = path, .host_path = root + path, .cgroup_permissions = "rw"};
        // Two instances of one GPU share its node.
        if (path_exists(node.host_path) && std::find(out.begin(), out.end(), node) == out.end())
            out.push_back(std::move(node));
    }
    return out;
}

std::map<std::string, GpuCdiDevice> resolve_gpu_cdi(const cdi::Registry& registry,
                                                    const std::vector<Gpu>& all, const std::string& root) {
    // A node without any specification is not an error.
    const bool has_files = registry.has_kind(kGpuCdiKind) || !registry.errors().empty();
    const auto paths = has_files ? own_paths(all, root) : std::vector<std::string>();
    std::map<std::string, GpuCdiDevice> out;
    for (const Gpu& gpu : all)
        out[gpu.uuid] =
            has_files ? resolve_cdi_device(registry, gpu, all.size() == 1, paths, root) : GpuCdiDevice();
    return out;
}

Status check_memory_limit_hook(const cdi::Registry& registry, const std::vector<std::string>& cdi_names) {
    DROVER_TRY(const auto edits, registry.resolve(cdi_names));
    for (const auto& hook : edits.hooks)
        if (std::ranges::count(hook.args, "apply-cuda-memory-limits") > 0) return {};
    return Error(
        Code::FailedPrecondition,
        "cgroup_memory_limits is set, but the GPU has no CDI specification with the hook "
        "apply-cuda-memory-limits; run `nvidia-ctk cdi generate` with NVIDIA's toolkit 1.20.2 or later");
}

Status create_uvm_nodes(const std::string& root) {
    // Without nvidiactl, as under WSL, the driver does not use these files.
    if (!path_exists(root + "/dev/nvidiactl") || path_exists(root + "/dev/nvidia-uvm")) return {};
    const auto number = uvm_major(root);
    if (!number) return Error(Code::FailedPrecondition, "its kernel module is not loaded");
    for (const auto& [name, index] :
         {std::pair("/dev/nvidia-uvm-tools", 1u), std::pair("/dev/nvidia-uvm", 0u)}) {
        const auto path = root + name;
        if (::mknod(path.c_str(), S_IFCHR | 0666, makedev(static_cast<unsigned>(*number), index)) != 0) {
            if (errno != EEXIST) return Error::from_errno("mknod " + path);
        } else if (::chmod(path.c_str(), 0666) != 0) {
            return Error::from_errno("chmod " + path);
        }
    }
    return {};
}

void load_uvm_module(const std::string& root) {
    // NVIDIA's helper is setuid, so it also works for an agent that is not root.
    const std::vector<std::string> helper{root + "/usr/bin/nvidia-modprobe", "-u", "-c=0"};
    const std::vector<std::string> modprobe{root + "/sbin/modprobe", "nvidia-uvm"};
    const auto done = run_command(path_exists(helper[0]) ? helper : modprobe, {.timeout_ns = 10 * kSecond});
    if (!done || done->exit_code != 0)
        log::warn("nvidia-gpu", "cannot load nvidia-uvm",
                  {{"error", done ? done->both() : done.error().message()}});
}

}  // namespace drover::devices
