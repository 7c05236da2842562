// SPDX-License-Identifier: Apache-2.0
// QuotaRoom: what the quota of a job's namespace leaves for it, while a plan is made and when it is checked.
// Pure.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// How many of the devices in use the name of a limit means.
int64_t devices_of(const QuotaUse& use, const model::RequestedDevice& limit);

class QuotaHeadroom {
 public:
    QuotaHeadroom(const State& state, const model::Job& job);

    const std::string& name() const { return name_; }  // of the quota; empty: nothing is limited
    void comes(const model::AllocatedResources& resources, int times = 1);
    void leaves(const AllocRecord& record);
    void stays(const AllocRecord& record);  // after all
    // Which limits one more allocation would pass, or what has come until now, with the figures; none: it
    // fits. What is used stands last, after a comma: it changes by itself. Where a limit was lowered below
    // that, allocations may be replaced by such as take no more.
    std::vector<std::string> lacks(const model::AllocatedResources* one_more = nullptr) const;

 private:
    bool counts(const AllocRecord& record) const;

    std::string name_, namespace_;
    const model::QuotaResources* limit_ = nullptr;  // the state has it
    QuotaUse before_, now_;
};

// Whether there are nodes for all that the evaluation could not place.
bool waits_for_quota_alone(const model::Evaluation& eval);

// Whether such a one still has no room there. Thousands may wait for what one of them can have: the others
// need no look at the nodes.
bool still_lacks_quota(const State& state, const model::Evaluation& eval, const model::Job& job);

}  // namespace drover::server
