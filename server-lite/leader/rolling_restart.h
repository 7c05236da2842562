// SPDX-License-Identifier: Apache-2.0
// Staggers the restarts of a task group's allocations according to its update block. A client requests
// permission (a "turn") before it restarts one. See docs/decisions/0017-rolling-restarts.md.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "base/result.h"
#include "model/fwd.h"
#include "proto/cluster/restart.pb.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class RollingRestart final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    using Done = std::function<void(Result<cluster::TakeTurnResponse>)>;
    void take(const std::string& alloc_id, const Done& done);

 private:
    bool is_down(const State& state, const model::TaskGroup& group, const model::Allocation& alloc,
                 int64_t now) const;
    // Returns the ID of an allocation that must become healthy before `alloc` may restart, or an empty string
    // if `alloc` may restart now.
    std::string blocker(const State& state, const model::Job& job, const model::TaskGroup& group,
                        const model::Allocation& alloc, int64_t now) const;

    std::mutex mutex_;
    int64_t term_start_ = INT64_MAX;  // Unix ns
    // For each recently restarted allocation, by ID: the time until which it counts as unavailable.
    std::map<std::string, int64_t> settling_;
    // Task group -> allocation whose restart is granted but not yet committed.
    std::map<std::string, std::string> granting_;
};

}  // namespace drover::server
