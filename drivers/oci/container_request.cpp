// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/container_request.h"

#include "base/strings.h"
#include "cdi/registry.h"
#include "drivers/common/limits.h"
#include "drivers/container/container_devices.h"
#include "drivers/oci/oci_config.h"
#include "drover/process_driver.h"

namespace drover::drivers::oci {
namespace {

// Nomad's device plugins name GPUs only in a variable, which is meant for NVIDIA's runtime.
Status request_gpus_through_cdi(const ContainerFacts& facts, ContainerRequest& request) {
    sdk::TaskConfig& task = request.task;
    const auto gpus = task.device_env.find("NVIDIA_VISIBLE_DEVICES");
    if (gpus == task.device_env.end() || gpus->second.empty() || gpus->second == "void") {
        if (request.config.runtime != "nvidia") return {};
        return invalid(
            "runtime: \"nvidia\" provides no GPUs without a Docker daemon; request them with a device block");
    }
    if (gets_gpus_through_cdi(task, facts)) return {};
    for (const auto& id : split(gpus->second, ',')) task.cdi_devices.push_back("nvidia.com/gpu=" + id);
    return {};
}

}  // namespace

Result<ContainerRequest> container_request(const sdk::TaskConfig& task, const DockerPluginConfig& plugin,
                                           int64_t cores, PinnedFiles* pins) {
    ContainerRequest request;
    request.task = task;
    DROVER_TRY(request.config, decode_task_config(task.msgpack_driver_config));
    ContainerFacts facts;
    facts.cores = cores;
    facts.runtimes = {kTaskRuntimes.begin(), kTaskRuntimes.end()};
    facts.namespaced_volumes = true;
    facts.pins = pins;
    facts.daemon_supports_cdi = true;
    DROVER_CHECK(request_gpus_through_cdi(facts, request));
    DROVER_TRY(request.spec, container_spec(request.task, request.config, plugin, facts));
    return request;
}

Result<cdi::Edits> device_edits(const ContainerRequest& request) {
    const sdk::TaskConfig& task = request.task;
    auto edits = cdi::load_edits(task.cdi_devices);
    if (!task.device_env.contains("NVIDIA_VISIBLE_DEVICES")) return edits;
    constexpr char kFix[] = "run `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml` on the node";
    if (!edits) return make_error(edits.error().code(), "{}; {}", edits.error().message(), kFix);
    // After the kernel has renumbered the GPUs, an old file names another task's GPU.
    const auto is_gpu = [](const auto& node) { return matches_any({"/dev/nvidia[0-9]*"}, node.host_path); };
    if (std::ranges::none_of(task.devices, is_gpu)) return edits;
    for (const cdi::DeviceNode& node : edits->nodes)
        if (is_gpu(node) &&
            std::ranges::count(task.devices, node.host_path, &sdk::DeviceNode::host_path) == 0)
            return make_error(Code::FailedPrecondition,
                              "the CDI specification names {}, which is not the task's GPU; {}",
                              node.host_path, kFix);
    return edits;
}

cgroup::Limits container_limits(const ContainerRequest& request) {
    cgroup::Limits limits = sdk::resource_limits(request.task.resources);
    const auto take = [](int64_t value, auto& limit) {
        if (value > 0) limit = value;
    };
    const ContainerSpec& spec = request.spec;
    take(spec.memory_bytes, limits.memory_limit_bytes);
    take(spec.memory_reservation_bytes, limits.memory_soft_bytes);
    take(spec.cpu_period_us, limits.cpu_period_us);
    take(spec.cpu_quota_us, limits.cpu_quota_us);
    take(spec.pids_limit, limits.pids_max);
    limits.cpuset_cpus = spec.cpuset_cpus;
    return limits;
}

}  // namespace drover::drivers::oci
