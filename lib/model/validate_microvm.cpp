// SPDX-License-Identifier: Apache-2.0
// Refuses the parts of a job that a task of the microvm driver cannot have.
#include "model/config_values.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

constexpr int64_t kMicrovmMemoryMbMin = 128;  // as in drivers/microvm/config.h
constexpr int64_t kMicrovmDiskMbMin = 16, kMicrovmDiskMbMax = 262144;

// Returns a bit for each stage in which the task runs: before, with and after the main tasks.
unsigned lifecycle_stages(const Task& task) {
    if (task.lifecycle().hook() == "prestart") return task.lifecycle().sidecar() ? 0b011 : 0b001;
    return task.lifecycle().hook() == "poststop" ? 0b100 : 0b010;
}

void check_microvm_config(const MapValue& config, Findings& findings) {
    const auto has = [&](std::string_view key) { return !config_values(config, key).empty(); };
    if (has("image") == has("rootfs"))
        findings.add("config: expected either image or rootfs, found {}", has("image") ? "both" : "neither");
    if (has("rootfs") && !has("command") && !has("entrypoint"))
        findings.add("config: command is required with rootfs");
    for (const auto* size : config_values(config, "disk_size"))
        if (size->has_int_value() &&
            (size->int_value() < kMicrovmDiskMbMin || size->int_value() > kMicrovmDiskMbMax))
            findings.add("config: disk_size: expected {} to {} MB, found {}", kMicrovmDiskMbMin,
                         kMicrovmDiskMbMax, size->int_value());
    for (const auto* volume : config_values(config, "volumes"))
        if (volume->string_value().starts_with('/'))
            findings.add(
                "config: volumes = {:?}: a microVM cannot mount the host's files; use a source in local, "
                "secrets or ../alloc",
                volume->string_value());
}

}  // namespace

Findings check_microvm_task(const TaskGroup& group, const Task& task) {
    Findings findings;
    check_microvm_config(task.config(), findings);
    if (group.networks().empty() || one_of(group.networks(0).mode(), {"", "host"}))
        findings.add(
            R"(a microVM cannot use the host's network; set the group's network mode to "bridge" or "none")");
    for (const auto& other : group.tasks())
        if (other.name() != task.name() && (lifecycle_stages(other) & lifecycle_stages(task)) != 0)
            findings.add(
                "a microVM cannot share its network and files with task {:?}, which runs at the same "
                "time; move that task to another group",
                other.name());
    if (!task.volume_mounts().empty())
        findings.add("volume_mount: a microVM cannot mount the host's volumes");
    if (task.has_csi_plugin_config()) findings.add("csi_plugin: a microVM cannot serve the host's volumes");
    if (group.ephemeral_disk().sticky() || group.ephemeral_disk().migrate())
        findings.add(
            "ephemeral_disk: a microVM's files are deleted when it stops; remove sticky and migrate");
    const Resources& resources = task.resources();
    if (!resources.devices().empty()) findings.add("device: a microVM cannot use the host's devices");
    if (resources.memory_max_mb() < 0) findings.add("memory_max = -1: a microVM needs a memory limit");
    if (resources.memory_mb() < kMicrovmMemoryMbMin)
        findings.add("memory: a microVM needs at least {} MB, found {}", kMicrovmMemoryMbMin,
                     resources.memory_mb());
    return findings;
}

}  // namespace drover::model
