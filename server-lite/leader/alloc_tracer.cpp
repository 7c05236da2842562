// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/alloc_tracer.h"

#include "model/status.h"
#include "server-lite/telemetry/trace_sender.h"

namespace drover::server {
namespace {
constexpr size_t kOriginsMax = 4096;
constexpr int kOriginStepsMax = 64;
}  // namespace

void AllocTracer::changed(const Effects& effects) {
    for (const auto& record : effects.placed) {
        const auto& alloc = record->brief;
        metrics_.observe(ServerMetrics::Latency::Placement,
                         alloc.create_time - origin_of(*effects.state, alloc).requested);
    }
    std::vector<AllocTrace> batch;
    for (const auto& record : effects.started) {
        const auto& alloc = record->brief;
        const auto& origin = origin_of(*effects.state, alloc);
        if (alloc.client_status != model::kAllocClientFailed)
            metrics_.observe(ServerMetrics::Latency::Start, alloc.modify_time - origin.requested);
        if (traces_) batch.push_back({record, origin});
    }
    if (!batch.empty()) traces_->send(std::move(batch));
}

// Finds the original trigger by following the chain of blocked evaluations back from the one that placed
// `alloc`.
const Origin& AllocTracer::origin_of(const State& state, const AllocBrief& alloc) {
    const std::string eval_id(alloc.eval_id);
    if (const auto known = origins_.find(eval_id); known != origins_.end()) return known->second;
    Origin origin{alloc.create_time, 0, ""};
    auto eval = state.eval(eval_id);
    for (int step = 0; eval && step < kOriginStepsMax; ++step) {
        origin.requested = std::max(eval->create_time(), eval->wait_until());
        origin.trigger = eval->triggered_by();
        if (origin.trigger != model::kTriggerQueuedAllocs && origin.trigger != model::kTriggerMaxPlans) break;
        origin.blocked = eval->create_time();
        if (const auto known = origins_.find(eval->previous_eval()); known != origins_.end()) {
            const auto& earlier = known->second;
            origin = {earlier.requested, earlier.blocked != 0 ? earlier.blocked : origin.blocked,
                      earlier.trigger};
            break;
        }
        eval = state.eval(eval->previous_eval());
    }
    if (origins_.size() >= kOriginsMax) origins_.clear();
    return origins_[eval_id] = std::move(origin);
}

}  // namespace drover::server
