// SPDX-License-Identifier: Apache-2.0
// Ends a restore's wait when all nodes have returned, or when none has for an hour. A new leader starts the
// hour again, so no clock that was wrong can shorten it.
#pragma once
#include "server-lite/leader/duty.h"

namespace drover::server {

class RestoreWatcher final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;

 private:
    // `missing` is the number of missing nodes, unchanged for `idle_ns`.
    void check(size_t missing, int64_t idle_ns);
};

}  // namespace drover::server
