// SPDX-License-Identifier: Apache-2.0
// The invariant of the GPU request mix.
#pragma once
#include "server-lite/state/request_mix.h"

namespace drover::server::sim {

// Whether the incrementally maintained mix equals one that is rebuilt from the allocations.
inline bool request_mix_is_current(const State& state) {
    RequestMix rebuilt;
    state.allocs.each([&](std::string_view, const AllocPtr& record) {
        if (holds_resources(*record))
            count_requests(rebuilt, *record, record->alloc->allocated_resources(), 1);
    });
    const auto sums = [](const RequestMix& mix) {
        std::map<std::string_view, std::array<int64_t, 4>> out;
        mix.each([&](std::string_view key, const auto& one) {
            out[key] = {one->samples, one->cpu, one->memory_mb, one->device_memory_mb};
        });
        return out;
    };
    return sums(rebuilt) == sums(state.request_mix);
}

}  // namespace drover::server::sim
