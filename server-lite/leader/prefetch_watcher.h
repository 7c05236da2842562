// SPDX-License-Identifier: Apache-2.0
// Bounds the wait for prefetches (scheduler/prefetch.h). It fails a request at its deadline. It removes one
// whose node accepts no placements, or that failed a while ago, so that the scheduler can make a new one.
#pragma once
#include <atomic>

#include "server-lite/leader/duty.h"

namespace drover::server {

class PrefetchWatcher final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override { arm(*effects.state); }

 private:
    void arm(const State& state);
    void sweep();

    std::atomic<bool> armed_ = false;
};

// Adds the evaluation that continues the update, unless a newer job version has replaced it.
void add_prefetch_eval(Runtime& runtime, const State& state, const model::Prefetch& request,
                       cmd::PrefetchUpdate& update);

}  // namespace drover::server
