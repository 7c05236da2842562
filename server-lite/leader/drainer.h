// SPDX-License-Identifier: Apache-2.0
// Drainer: moves service allocations off a draining node, of each group as many at a time as its migrate
// block allows; ends the drain when nothing is left, and at its deadline moves what is. Also moves services
// off the devices that a node evacuates.
#pragma once
#include <atomic>
#include <map>
#include <mutex>
#include <string>

#include "server-lite/leader/duty.h"
#include "server-lite/runtime/suspend_detector.h"

namespace drover::server {

class Drainer final : public Duty {
 public:
    Drainer(Term& term, SuspendDetector& awake) : Duty(term), awake_(awake) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    void look(const std::string& node_id);  // on the pool: after the node or its allocations changed

 private:
    bool move_some(const std::string& node_id);
    void arm(const std::string& node_id, int64_t at);

    SuspendDetector& awake_;
    std::mutex mutex_;
    struct Timer {
        uint64_t id = 0;
        int64_t at = 0;  // unix ns
    };
    std::map<std::string, Timer> timers_;
    std::map<std::string, int64_t> ending_;  // StartedAt of the drain whose end is being written
    std::atomic<bool> moving_{false};  // a move is being written: until then nobody can tell what else may go
};

}  // namespace drover::server
