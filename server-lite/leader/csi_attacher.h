// SPDX-License-Identifier: Apache-2.0
// CsiAttacher: has controllers attach volumes to the nodes that claim them, and detach them when the last
// claim there has ended. It tries until that succeeds. It also ends the claims of allocations that were lost
// with their node, which cannot give them back.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "server-lite/leader/duty.h"
#include "server-lite/state/state.h"

namespace drover::server {

class CsiAttacher final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void look_at_all();
    void look(const std::string& key);
    // One chain of tries for a volume and a node at a time: controllers need not cope with more.
    void attempt(const std::string& key, const std::string& node_id, int64_t pause_ns);
    void tried(const std::string& key, model::CSIAttachment attachment, const Status& status,
               int64_t pause_ns);

    std::mutex mutex_;
    std::set<std::pair<std::string, std::string>> under_way_;  // volume, node
};

}  // namespace drover::server
