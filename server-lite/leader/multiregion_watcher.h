// SPDX-License-Identifier: Apache-2.0
// Advances this region's deployments of multiregion jobs, based on their status in the other regions (see
// scheduler/multiregion.h). Waits for regions that are unreachable.
#pragma once
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "ports/cluster_port.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class MultiregionWatcher final : public Duty {
 public:
    MultiregionWatcher(Term& term, const std::atomic<ports::ClusterPort*>& cluster)
        : Duty(term), cluster_(cluster) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void watch(const State& state, const std::string& deployment_id);
    void poll(const std::string& deployment_id);
    void decide(const std::string& deployment_id, std::vector<std::string> statuses);
    void poll_later(const std::string& deployment_id);

    const std::atomic<ports::ClusterPort*>& cluster_;  // null until the RPC router starts
    std::mutex mutex_;
    std::set<std::string> watched_;  // deployments with a poll in flight or scheduled
};

}  // namespace drover::server
