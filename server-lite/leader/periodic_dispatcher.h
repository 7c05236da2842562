// SPDX-License-Identifier: Apache-2.0
// Launches periodic jobs when they are due. The launch time is committed together with the child job, so a
// new leader continues the schedule. Launches missed while there was no leader are collapsed into one.
#pragma once
#include <map>
#include <mutex>

#include "server-lite/leader/duty.h"

namespace drover::server {

// Returns a child job of `parent` for the launch time `at` (Unix ns), with its evaluation.
cmd::JobLaunch periodic_launch(Runtime& runtime, const model::Job& parent, int64_t at);

class PeriodicDispatcher final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void reconcile(const JobId& id);
    void wait(const JobId& id, int64_t time);

    std::mutex mutex_;
    std::map<JobId, uint64_t> timers_;
};

}  // namespace drover::server
