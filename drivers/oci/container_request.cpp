// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/container_request.h"

#include "base/strings.h"
#include "drivers/common/limits.h"
#include "drivers/container/container_devices.h"
#include "drivers/oci/oci_config.h"
#include "drover/process_driver.h"

namespace drover::drivers::oci {
namespace {

// Nomad's device plugins, and the bundled one with `cdi = false`, name GPUs only in a variable, which is
// meant for NVIDIA's runtime.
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
