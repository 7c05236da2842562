// SPDX-License-Identifier: Apache-2.0
// Stores prefetch requests and their results; see scheduler/prefetch.h.
#include "base/clock.h"
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {

void plan_prefetches(StateWriter& w, const cmd::Plan& plan) {
    for (const auto& id : plan.prefetches_removed()) w.remove<Prefetches>(id);
    for (const auto& stop : plan.stops()) w.remove<Prefetches>(stop.alloc_id());
    for (const auto& request : plan.prefetches())
        if (const auto old = w.state().alloc(Prefetches::key(request)); old && !old->brief.server_terminal)
            w.put<Prefetches>(std::make_shared<const model::Prefetch>(request));
}

Status prefetch_update(StateWriter& w, const cmd::PrefetchUpdate& update) {
    constexpr int64_t kRetryDelay = kMinute;
    const auto& result = update.result();
    const auto found = w.state().prefetches.get(result.alloc_id());
    if (!found || found->replacement().id() != result.replacement_id()) return {};
    if (update.remove()) {
        w.remove<Prefetches>(result.alloc_id());
    } else {
        if (found->status() != model::Prefetch::PENDING) return {};
        auto request = std::make_shared<model::Prefetch>(*found);
        request->set_status(result.status());
        request->set_error(result.error());
        if (result.status() == model::Prefetch::FAILED) request->set_deadline(w.time() + kRetryDelay);
        w.put<Prefetches>(std::move(request));
    }
    put_evals(w, update.evals());
    return {};
}

}  // namespace drover::server
