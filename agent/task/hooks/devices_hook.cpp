// SPDX-License-Identifier: Apache-2.0
// The devices that the scheduler gave the task: each device plugin says what its devices need, and that goes
// into the task's environment, mounts and device nodes. Runs after the environment is made, before the
// driver's config is decoded, so that `config` may use those variables. The reservation is stored with the
// task's id, because a recovery must not ask again: the plugin may be gone, or answer otherwise.
#include <algorithm>

#include "agent/task/hooks/hook.h"
#include "base/strings.h"
#include "fingerprint/rdma.h"
#include "model/device_model.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kMpsPipes = "CUDA_MPS_PIPE_DIRECTORY";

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

// Returns "0,1,..." with an index for each item of the list.
std::string indexes_for(const std::string& list) {
    auto items = split(list, ',');
    for (size_t i = 0; i < items.size(); ++i) items[i] = std::to_string(i);
    return list.empty() ? "" : join(items, ",");
}

// Returns true if `value` lists each GPU of `assigned` once, by its ID or its index, and nothing else.
bool names_exactly(const std::string& value, const std::string& assigned) {
    const auto ids = split(assigned, ',');
    auto named = split(value, ',');
    for (auto& item : named)
        if (const auto index = parse_uint(item); index && *index < ids.size()) item = ids[*index];
    return std::ranges::is_permutation(named, ids);
}

bool sees_only_own_devices(const TaskContext& context) {
    const auto& config = context.task->config().fields();
    const auto privileged = config.find("privileged");
    return context.capabilities.fs_isolation == sdk::FsIsolation::Image &&
           (privileged == config.end() ||
            (privileged->second.has_bool_value() && !privileged->second.bool_value()));
}

// Some frameworks accept only indexes, which are safe where they cannot name another task's GPU.
void number_gpus(TaskContext& context) {
    const std::string cuda = "CUDA_VISIBLE_DEVICES", rocr = "ROCR_VISIBLE_DEVICES",
                      hip = "HIP_VISIBLE_DEVICES";
    auto& given = context.devices.env;
    const auto& own = context.task->env();
    const auto set = [&](const std::string& name, const std::string& value) {
        context.set_env(name, value);
        context.config.device_env[name] = given[name] = value;
    };
    // HIP counts within ROCr's list, and also reads CUDA's variable.
    if (given.contains(rocr) && !given.contains(hip) && !own.contains(hip) &&
        (!own.contains(cuda) || own.at(cuda) == indexes_for(given[rocr])))
        set(hip, indexes_for(given[rocr]));
    if (!given.contains(cuda)) return;
    const auto wanted = own.contains(cuda) ? interpolate(own.at(cuda), context.env) : "";
    const bool is_exact = own.contains(cuda) && names_exactly(wanted, given[cuda]);
    const bool may_number = sees_only_own_devices(context) && !given.contains(kMpsPipes) &&
                            given[cuda].find("MIG-") == std::string::npos;
    const auto& options = context.client->options();
    const auto style = options.find("gpu.visible_devices");
    if (may_number && is_exact)
        set(cuda, wanted);
    else if (may_number && style != options.end() && style->second == "index")
        set(cuda, indexes_for(given[cuda]));
    if (own.contains(cuda) && !is_exact)
        context.notices.push_back(fmt::format(
            "The job's {}={:?} does not name exactly the task's GPUs, and was replaced with {:?}. "
            "Remove it from the job, or narrow it in the task's command",
            cuda, own.at(cuda), given[cuda]));
}

bool uses_host_network(const TaskContext& context) {
    const auto& config = context.task->config().fields();
    if (const auto mode = config.find("network_mode"); mode != config.end())
        return mode->second.string_value() == "host";
    return !context.network && !context.has_image_users();  // an image's container defaults to a bridge
}

// RDMA bypasses the host's firewall, so only a task that is on the host's network anyway gets it.
void add_rdma_adapters(TaskContext& context, const model::AllocatedTaskResources& allocated) {
    if (context.group->gang().empty() || context.config.isolation == Isolation::Restricted ||
        !uses_host_network(context))
        return;
    std::vector<std::string> cards;
    for (const auto& given : allocated.devices())
        if (model::is_accelerator(given))
            cards.insert(cards.end(), given.cards().begin(), given.cards().end());
    sdk::DeviceReservation adapters;
    for (const auto& file : fingerprint::rdma_files_for(cards, *context.node, *context.client))
        adapters.devices.push_back({file, file, "rw"});
    context.add_devices(adapters);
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
    const auto& alloc = *context.alloc;
    const sdk::DeviceClaim task{alloc.id(), context.task->name(), alloc.namespace_(), alloc.job_id(), {}};
    for (const auto& given : found->second.devices()) {
        const std::string what =
            fmt::format("failed to reserve device {}/{}/{} [{}]", given.vendor(), given.type(), given.name(),
                        join({given.device_ids().begin(), given.device_ids().end()}, ", "));
        auto reserved = reserve(given, task);
        if (!reserved) return Status(std::move(reserved).error().context(what));
        // A task that sees the machine's files finds them there without a mount.
        const bool isolated = context.capabilities.fs_isolation != sdk::FsIsolation::None;
        if (!reserved->mounts.empty() && isolated && !context.capabilities.accepts_mounts) {
            return make_error(Code::FailedPrecondition,
                              "{}: it needs mounts, which driver \"{}\" does not support", what,
                              context.task->driver());
        }
        if (reserved->env.contains(kMpsPipes) && context.config.isolation != Isolation::Privileged)
            return make_error(Code::PermissionDenied,
                              "{}: MPS shares files between tasks, which isolation level {} forbids; request "
                              "a whole GPU or a MIG instance",
                              what, isolation_name(context.config.isolation));
        context.add_devices(*reserved);
    }
    number_gpus(context);
    add_rdma_adapters(context, found->second);
    return {};
}

}  // namespace drover::agent
