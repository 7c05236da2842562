// SPDX-License-Identifier: Apache-2.0
// RegionRollouts: moves this region's deployments of multiregion jobs on, by what the other regions say of
// theirs. scheduler/multiregion.h has the rules. A region that does not answer is waited for.
#pragma once
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "server-lite/leader/duty.h"

namespace drover::server {

class MultiregionWatcher final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void watch(const State& state, const std::string& deployment_id);
    void ask(const std::string& deployment_id);
    void decide(const std::string& deployment_id, std::vector<std::string> statuses);
    void ask_later(const std::string& deployment_id);

    std::mutex mutex_;
    std::set<std::string> watched_;  // each has one question under way, or a timer for the next
};

}  // namespace drover::server
