// SPDX-License-Identifier: Apache-2.0
// The request mix: a histogram of the GPU requests of the allocations that hold resources. The scheduler uses
// it to predict future requests (scheduler/fragmentation.h). It consists of integer sums over the current
// allocations, so it is the same on every server and snapshots do not store it. Pure.
#pragma once
#include "model/device_model.h"
#include "server-lite/state/state.h"

namespace drover::server {

// The `device` blocks with the same node pool, name, count and constraints, and about the same device memory.
struct RequestClass {
    std::string node_pool;
    model::RequestedDevice device;  // only the name, count and constraints
    int64_t samples = 0;
    // Sums over the samples. An allocation's CPU and memory are divided evenly among its GPU blocks.
    int64_t cpu = 0, memory_mb = 0, device_memory_mb = 0;
};
using RequestMix = Table<std::shared_ptr<const RequestClass>>;

// Adds (by = 1) or removes (by = -1) the accelerator requests of one allocation of `group`, which uses
// `size`.
void count_requests(RequestMix& mix, const model::Job& job, const model::TaskGroup& group,
                    const model::AcceleratorTypes& types, const model::Comparable& size, int by);
// The same for a stored allocation, whose parsed resources are `resources`.
void count_requests(RequestMix& mix, const AllocRecord& record, const model::AllocatedResources& resources,
                    int by);
// Reclassifies an allocation that keeps its resources and moves to another version of its job.
void recount_requests(RequestMix& mix, const AllocRecord& before, const AllocRecord& after);

}  // namespace drover::server
