// SPDX-License-Identifier: Apache-2.0
// Launcher: launches periodic jobs when they are due. When each was launched last is in the log, together
// with what was launched: a new leader goes on from there. What was due while nobody led is launched once,
// however often it was.
#pragma once
#include <map>
#include <mutex>

#include "server-lite/leader/duty.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct Core;

// A job that is `parent` once, at this time (unix ns), and its evaluation.
cmd::JobLaunch periodic_launch(const Core& core, const model::Job& parent, int64_t at);

class PeriodicDispatcher final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void look(const JobId& id);
    void wait(const JobId& id, int64_t time);

    std::mutex mutex_;
    std::map<JobId, uint64_t> timers_;
};

}  // namespace drover::server
