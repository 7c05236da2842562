// SPDX-License-Identifier: Apache-2.0
// The devices that the scheduler gave the task: each device plugin says what its devices need, and that goes
// into the task's environment, mounts and device nodes. Runs after the environment is made, before the
// driver's config is decoded, so that `config` may use those variables. The reservation is stored with the
// task's id, because a recovery must not ask again: the plugin may be gone, or answer otherwise.
#include <algorithm>

#include "agent/task/hooks/hook.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

// A task that shares the host's /dev sees every GPU unless a variable restricts it.
void hide_gpus(TaskContext& context, const model::AllocatedTaskResources& allocated) {
    if (context.capabilities.fs_isolation == sdk::FsIsolation::Image) return;
    for (const auto& group : context.node->node_resources().devices()) {
        const char* name = group.vendor() == "nvidia" ? "CUDA_VISIBLE_DEVICES"
                           : group.vendor() == "amd"  ? "ROCR_VISIBLE_DEVICES"
                                                      : nullptr;
        const auto same_vendor = [&](const auto& given) { return given.vendor() == group.vendor(); };
        if (name && !context.task->env().contains(name) &&
            std::ranges::none_of(allocated.devices(), same_vendor))
            context.config.env[name] = "";
    }
}

template <class T>
void append_unique(std::vector<T>& list, const std::vector<T>& more) {
    for (const T& item : more)
        if (std::ranges::count(list, item) == 0) list.push_back(item);
}

// MPS memory limits ("0=1024M") refer to GPUs by their position in CUDA_VISIBLE_DEVICES. Renumbers those of
// `added` for the list that results from appending its GPUs to those of `earlier`.
void renumber_mps_limits(const sdk::StringMap& earlier, sdk::StringMap& added) {
    const std::string visible = "CUDA_VISIBLE_DEVICES";
    const auto limits = added.find("CUDA_MPS_PINNED_DEVICE_MEM_LIMIT");
    if (limits == added.end() || !earlier.contains(visible) || !added.contains(visible)) return;
    const auto own = split(added.at(visible), ',');
    auto all = split(earlier.at(visible), ','), items = split(limits->second, ',');
    append_unique(all, own);
    for (auto& item : items) {
        const size_t equals = item.find('=');
        if (const auto index = parse_uint(item.substr(0, equals)); index && *index < own.size())
            item.replace(0, equals, std::to_string(std::ranges::find(all, own[*index]) - all.begin()));
    }
    limits->second = join(items, ",");
}

}  // namespace

void TaskContext::add_devices(const sdk::DeviceReservation& reserved) {
    auto added = reserved.env;
    renumber_mps_limits(devices.env, added);
    for (auto& [key, value] : added) {
        // The suffix covers plugins written for Nomad, which cannot declare their lists.
        const bool is_list =
            key.ends_with("_VISIBLE_DEVICES") || std::ranges::count(reserved.list_variables, key) > 0;
        if (is_list && !devices.env[key].empty()) {
            auto items = split(devices.env[key], ',');
            if (!value.empty()) append_unique(items, split(value, ','));
            value = join(items, ",");
        }
        set_env(key, value);
        config.device_env[key] = devices.env[key] = value;
    }
    for (auto* mounts : {&config.mounts, &devices.mounts}) append_unique(*mounts, reserved.mounts);
    for (auto* nodes : {&config.devices, &devices.devices}) append_unique(*nodes, reserved.devices);
    for (auto* names : {&config.cdi_devices, &devices.cdi_devices})
        append_unique(*names, reserved.cdi_devices);
}

Status devices_hook(TaskContext& context, const ReserveDevices& reserve) {
    const auto& tasks = context.alloc->allocated_resources().tasks();
    const auto found = tasks.find(context.task->name());
    if (found == tasks.end()) return {};
    hide_gpus(context, found->second);
    for (const auto& given : found->second.devices()) {
        const std::string what =
            fmt::format("failed to reserve device {}/{}/{} [{}]", given.vendor(), given.type(), given.name(),
                        join({given.device_ids().begin(), given.device_ids().end()}, ", "));
        auto reserved = reserve(given);
        if (!reserved) return Status(std::move(reserved).error().context(what));
        // A task that sees the machine's files finds them there without a mount.
        const bool isolated = context.capabilities.fs_isolation != sdk::FsIsolation::None;
        if (!reserved->mounts.empty() && isolated && !context.capabilities.accepts_mounts) {
            return make_error(Code::FailedPrecondition,
                              "{}: it needs mounts, which driver \"{}\" does not support", what,
                              context.task->driver());
        }
        context.add_devices(*reserved);
    }
    return {};
}

}  // namespace drover::agent
