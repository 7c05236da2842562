// SPDX-License-Identifier: Apache-2.0
#include "model/devices.h"

#include <cmath>

#include "base/strings.h"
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

std::vector<DeviceUse> device_uses(const Node& node, const std::vector<Allocation>& allocs) {
    const auto full_name = [](const auto& group) {
        return fmt::format("{}/{}/{}", group.vendor(), group.type(), group.name());
    };
    std::vector<DeviceUse> out;
    std::map<std::pair<std::string, std::string>, size_t> places;
    for (const auto& group : node.node_resources().devices())
        for (const auto& device : group.instances()) {
            places[{full_name(group), device.id()}] = out.size();
            out.emplace_back().set_group(full_name(group));
            *out.back().mutable_device() = device;
        }
    for (const auto& alloc : allocs) {
        if (client_terminal(alloc)) continue;
        for (const auto& [task, resources] : alloc.allocated_resources().tasks())
            for (const auto& given : resources.devices())
                for (const auto& id : given.device_ids()) {
                    const auto [place, gone] = places.try_emplace({full_name(given), id}, out.size());
                    if (gone) {
                        out.emplace_back().set_group(full_name(given));
                        out.back().mutable_device()->set_id(id);
                        out.back().mutable_device()->set_health_description(
                            "the node no longer has this device");
                    }
                    auto& holder = *out[place->second].add_holders();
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
