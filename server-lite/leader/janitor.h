// SPDX-License-Identifier: Apache-2.0
// Janitor: removes what is no longer needed, by intervals and thresholds, or all of it at once (`system gc`).
// What may go is decided by collectible(), which is pure.
#pragma once
#include <functional>

#include "server-lite/leader/duty.h"

namespace drover::server {

struct GcCutoffs {  // unix ns: what changed after these stays. 0: that kind is not looked at
    int64_t eval = 0, batch_eval = 0, job = 0, node = 0, deployment = 0;
    int64_t retention = 0;  // the current time, against which jobs' `retention` is checked; 0 ignores it
};
cmd::Reap collectible(const State& state, const GcCutoffs& cutoffs);

class Janitor final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void collect_all(std::function<void(Result<uint64_t>)> done);

 private:
    void collect_expired_tokens();  // that have expired
    void correct_usage();
    void schedule(int64_t interval, std::function<GcCutoffs(int64_t now)> cutoffs);
};

}  // namespace drover::server
