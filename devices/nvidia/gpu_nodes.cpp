// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/gpu_nodes.h"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cdi/registry.h"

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

constexpr char kCdiKind[] = "nvidia.com/gpu";

Result<std::string> find_cdi_name(const cdi::Registry& registry, const Gpu& gpu, const std::vector<Gpu>& all,
                                  const std::string& root) {
    const auto own = own_paths({gpu}, root);
    auto foreign = own_paths(all, root);
    std::erase_if(foreign, [&](const std::string& path) { return std::ranges::count(own, path) > 0; });
    return registry.find(kCdiKind, gpu.uuid, own, foreign);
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

std::vector<std::string> gpu_cdi_names(const std::vector<Gpu>& gpus, const std::vector<Gpu>& all,
                                       const std::string& root) {
    const auto registry = cdi::Registry::load(root);
    if (!registry.has_kind(kCdiKind) && registry.errors().empty()) return {};
    std::vector<std::string> names;
    for (const Gpu& gpu : gpus) {
        auto name = find_cdi_name(registry, gpu, all, root);
        if (!name) {
            log::warn("nvidia-gpu", "starting a task without CDI; run `nvidia-ctk cdi generate`",
                      {{"error", name.error().message()}});
            return {};
        }
        names.push_back(std::move(*name));
    }
    return names;
}

std::map<std::string, std::string> gpu_cdi_errors(const std::vector<Gpu>& all, const std::string& root) {
    std::map<std::string, std::string> errors;
    const auto registry = cdi::Registry::load(root);
    if (!registry.has_kind(kCdiKind)) return errors;
    for (const Gpu& gpu : all)
        if (const auto name = find_cdi_name(registry, gpu, all, root))
            if (auto error = registry.missing_mount(*name); !error.empty())
                errors[gpu.uuid] = std::move(error);
    return errors;
}

bool has_gpu_cdi(const std::string& root) {
    return cdi::Registry::load(root).has_kind(kCdiKind);
}

Status check_memory_limit_hook(const std::vector<std::string>& cdi_names, const std::string& root) {
    DROVER_TRY(const auto edits, cdi::Registry::load(root).resolve(cdi_names));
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
