// SPDX-License-Identifier: Apache-2.0
#include "model/devices.h"

#include <cmath>

#include "base/strings.h"
#include "model/device_model.h"
#include "model/status.h"

namespace drover::model {

std::optional<int64_t> size_in_mib(std::string_view text) {
    constexpr std::pair<std::string_view, double> kSizes[] = {
        {"KiB", 0x1p10}, {"MiB", 0x1p20}, {"GiB", 0x1p30}, {"TiB", 0x1p40}, {"kB", 1e3},
        {"KB", 1e3},     {"MB", 1e6},     {"GB", 1e9},     {"TB", 1e12}};
    text = trim(text);
    for (const auto& [unit, bytes] : kSizes) {
        if (!text.ends_with(unit)) continue;
        const double mib =
            parse_double(trim(text.substr(0, text.size() - unit.size()))).value_or(0) * bytes / 0x1p20;
        if (mib > 0 && mib < 0x1p40) return static_cast<int64_t>(std::ceil(mib));
    }
    return std::nullopt;
}

namespace {

// A device with an unhealthy part cannot be used whole. `uses` is in the order of `listed`.
void blame_parents(const DeviceList& listed, std::vector<DeviceUse>& uses) {
    for (size_t part = 0; part < uses.size(); ++part) {
        if (uses[part].device().healthy() || uses[part].device().parent().empty()) continue;
        for (const size_t at : listed.excluded_by(listed.all()[part])) {
            auto& parent = *uses[at].mutable_device();
            if (!parent.healthy()) continue;
            parent.set_healthy(false);
            parent.set_health_description(fmt::format("its part {} is unhealthy", listed.all()[part].id));
        }
    }
}

}  // namespace

std::vector<DeviceUse> device_uses(const Node& node, const std::vector<Allocation>& allocs) {
    std::vector<DeviceUse> out;
    for (const auto& group : node.node_resources().devices())
        for (const auto& device : group.instances()) {
            out.emplace_back().set_group(group_name(group));
            out.back().set_accelerator(is_accelerator(group));
            *out.back().mutable_device() = device;
        }
    const DeviceList listed(node);
    blame_parents(listed, out);
    DeviceList with_gone = listed;
    const auto use_of = [&](const AllocatedDeviceResource& given, int index) -> DeviceUse& {
        const auto held = identity_of(given, index);
        for (const size_t at : listed.excluded_by(held)) out[at].set_excluded(true);
        if (const auto at = with_gone.find(held)) return out[*at];
        with_gone.add(held);
        auto& gone = out.emplace_back();
        gone.set_group(held.group);
        gone.set_accelerator(is_accelerator(given));
        gone.mutable_device()->set_id(held.id);
        gone.mutable_device()->set_health_description("the node no longer has this device");
        return gone;
    };
    for (const auto& alloc : allocs) {
        if (client_terminal(alloc)) continue;
        for (const auto& [task, resources] : alloc.allocated_resources().tasks())
            for (const auto& given : resources.devices())
                for (int i = 0; i < given.device_ids_size(); ++i) {
                    auto& holder = *use_of(given, i).add_holders();
                    holder.set_alloc_id(alloc.id());
                    holder.set_namespace_(alloc.namespace_());
                    holder.set_job_id(alloc.job_id());
                    holder.set_task(task);
                    holder.set_share(given.share() > 0 ? given.share() : 1);
                    holder.set_memory_mb(given.memory_mb());
                    holder.set_enforced(given.enforced());
                }
    }
    return out;
}

}  // namespace drover::model
