// SPDX-License-Identifier: Apache-2.0
// Begins announced drains at their time. The Drainer then carries them out.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "server-lite/leader/duty.h"

namespace drover::server {

class DrainStarter final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void look(const std::string& node_id);
    void look_after(const std::string& node_id, int64_t delay);  // under the lock

    std::mutex mutex_;
    std::map<std::string, uint64_t> timers_;  // by node ID
};

}  // namespace drover::server
