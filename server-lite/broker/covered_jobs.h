// SPDX-License-Identifier: Apache-2.0
// Caches which waiting jobs their quotas' guarantees cover. A team's waiting jobs mostly request the same, so
// a long queue needs few checks after each change of the state. Not thread-safe.
#pragma once
#include <unordered_map>

#include "server-lite/state/state.h"

namespace drover::server {

class CoveredJobs {
 public:
    // Returns a digest of everything about the job and its blocked evaluation that contains() depends on.
    static uint64_t request_of(const model::Job& job, const model::Evaluation& blocked);

    bool contains(const State& state, uint64_t request, const model::Job& job,
                  const model::Evaluation& blocked);

 private:
    uint64_t index_ = 0;  // of the latest change that the answers depend on
    std::unordered_map<uint64_t, bool> by_request_;
};

}  // namespace drover::server
