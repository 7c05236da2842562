// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/request_mix.h"

#include <bit>

#include "model/devices.h"
#include "model/status.h"

namespace drover::server {
namespace {

// Larger `device` blocks are ignored, because the evaluations of other jobs check their constraints.
constexpr size_t kLearnedRequestBytesMax = 1024;

std::vector<const model::RequestedDevice*> learned_requests(const model::TaskGroup& group,
                                                            const model::AcceleratorTypes& types) {
    std::vector<const model::RequestedDevice*> out;
    for (const auto& task : group.tasks())
        for (const auto& device : task.resources().devices())
            if (model::requests_accelerator(device, types) &&
                device.ByteSizeLong() <= kLearnedRequestBytesMax)
                out.push_back(&device);
    return out;
}

// Keeps the five most significant bits, so the sizes in one class differ by at most 6%.
int64_t device_memory_bucket(int64_t memory_mb) {
    const int dropped = std::max(0, static_cast<int>(std::bit_width(static_cast<uint64_t>(memory_mb))) - 5);
    return memory_mb >> dropped << dropped;
}

const model::TaskGroup* requesting_group(const AllocRecord& record) {
    return record.job ? model::find_group(*record.job, record.alloc.task_group()) : nullptr;
}

}  // namespace

void count_requests(RequestMix& mix, const model::Job& job, const model::TaskGroup& group,
                    const model::AcceleratorTypes& types, const model::Comparable& size, int by) {
    const auto requests = learned_requests(group, types);
    for (const auto* request : requests) {
        // A request that got its `otherwise` fallback can name any size. The limit keeps the sum in range.
        const auto device_memory_mb =
            std::clamp<int64_t>(model::size_in_mib(request->memory()).value_or(0), 0, INT32_MAX);
        RequestClass row;
        row.node_pool = job.node_pool();
        row.device.set_name(request->name());
        row.device.set_count(request->has_count() ? request->count() : 1);
        *row.device.mutable_constraints() = request->constraints();
        const auto key = fmt::format("{} {} {}", row.node_pool, device_memory_bucket(device_memory_mb),
                                     row.device.SerializeAsString());
        if (const auto* known = mix.find(key)) row = **known;
        row.samples += by;
        row.cpu += by * (size.cpu / std::ssize(requests));
        row.memory_mb += by * (size.memory_mb / std::ssize(requests));
        row.device_memory_mb += by * device_memory_mb;
        if (row.samples > 0)
            mix.set(key, std::make_shared<const RequestClass>(std::move(row)));
        else
            mix.erase(key);
    }
}

void count_requests(RequestMix& mix, const AllocRecord& record, const model::AllocatedResources& resources,
                    int by) {
    bool has_devices = false;
    model::AcceleratorTypes types;
    for (const auto& [name, task] : resources.tasks())
        for (const auto& given : task.devices()) {
            has_devices = true;
            if (model::is_accelerator(given)) types.insert(given.type());
        }
    if (const auto* group = has_devices ? requesting_group(record) : nullptr)
        count_requests(mix, *record.job, *group, types, model::comparable(resources), by);
}

void recount_requests(RequestMix& mix, const AllocRecord& before, const AllocRecord& after) {
    if (before.job == after.job || !holds_resources(before) || !holds_resources(after)) return;
    const auto wants_devices = [](const model::Task& task) { return !task.resources().devices().empty(); };
    for (const auto& [record, by] : {std::pair(&before, -1), std::pair(&after, 1)})
        if (const auto* group = requesting_group(*record);
            group && std::ranges::any_of(group->tasks(), wants_devices))
            count_requests(mix, *record,
                           record->alloc.without(kAllocMetrics | kAllocTasks).allocated_resources(), by);
}

}  // namespace drover::server
