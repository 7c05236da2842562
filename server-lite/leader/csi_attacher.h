// SPDX-License-Identifier: Apache-2.0
// Calls CSI controllers to attach volumes to the nodes that claim them, and to detach them after a node's
// last claim is released, retrying until they succeed. Also releases the claims of allocations on lost nodes.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "server-lite/leader/csi_calls.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class CsiAttacher final : public Duty {
 public:
    CsiAttacher(Term& term, CsiCalls& csi_calls) : Duty(term), csi_calls_(csi_calls) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

 private:
    void reconcile_all();
    void reconcile(const std::string& key);
    // Tries to attach the volume `key` to the node, or to detach it. Only one attempt per volume and node
    // runs at a time, because CSI controllers need not support concurrent calls.
    void attempt(const std::string& key, const std::string& node_id, int64_t retries);
    void record_attempt(const std::string& key, model::CSIAttachment attachment, const Status& status,
                        int64_t retries);

    CsiCalls& csi_calls_;
    std::mutex mutex_;
    std::set<std::pair<std::string, std::string>> in_flight_;  // (volume key, node ID)
};

}  // namespace drover::server
