// SPDX-License-Identifier: Apache-2.0
// Selects the allocation updates that a client sends in one request.
#pragma once
#include <map>
#include <memory>
#include <string>

#include "model/status.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::agent {

inline constexpr int kUpdatesPerBatchMax = 1000;

using UnsentUpdates = std::map<std::string, std::unique_ptr<model::Allocation>>;  // by allocation ID

// Moves updates into `batch`. Unless `include_pending` is set, it skips allocations that are still pending
// and have no health result. Returns true if the batch filled up before all updates were considered.
inline bool fill_update_batch(UnsentUpdates& unsent, bool include_pending,
                              cluster::NodeUpdateAllocsRequest& batch) {
    auto next = unsent.begin();
    while (next != unsent.end() && batch.allocs_size() < kUpdatesPerBatchMax) {
        const auto& update = *(next++)->second;
        if (include_pending || update.client_status() != model::kAllocClientPending ||
            update.deployment_status().has_healthy())
            batch.mutable_allocs()->AddAllocated(unsent.extract(std::prev(next)).mapped().release());
    }
    return next != unsent.end();
}

}  // namespace drover::agent
