// SPDX-License-Identifier: Apache-2.0
// Tracks how much of its namespace's quota a job can still use, while a plan is built or checked. Pure.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Counts the devices in use that match the limit's device name.
int64_t devices_of(const QuotaUse& use, const model::RequestedDevice& limit);

class QuotaHeadroom {
 public:
    QuotaHeadroom(const State& state, const model::Job& job);

    const std::string& name() const { return name_; }  // the quota's name; empty if no limit applies
    void add(const model::AllocatedResources& resources, int times = 1);
    void release(const AllocRecord& record);
    void restore(const AllocRecord& record);  // undoes release()
    // Returns a message for each quota limit that the changes so far, plus `one_more`, would exceed. Each
    // message ends with a comma and the current usage, which is the part that fluctuates. If a limit was
    // lowered below the usage, allocations can still be replaced by ones that are no larger.
    std::vector<std::string> lacks(const model::AllocatedResources* one_more = nullptr) const;

 private:
    bool counts(const AllocRecord& record) const;

    std::string name_, namespace_;
    const model::QuotaResources* limit_ = nullptr;  // points into the state
    QuotaUse before_, now_;
};

// Whether quota is the only reason for the evaluation's failed placements.
bool waits_for_quota_alone(const model::Evaluation& eval);

// Returns true if an evaluation that is blocked only by its quota would still exceed it. Thousands of
// evaluations may wait for quota that only one can get, and this check spares the others a scan of the nodes.
bool still_lacks_quota(const State& state, const model::Evaluation& eval, const model::Job& job);

}  // namespace drover::server
