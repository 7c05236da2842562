// SPDX-License-Identifier: Apache-2.0
// Summarizes a batch of state changes for the leader's duties.
#pragma once
#include "server-lite/state/change.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct Effects {
    StatePtr state;              // the state after the changes
    std::vector<EvalPtr> evals;  // created or updated, in log order
    std::vector<AllocPtr> placed;
    std::vector<AllocPtr> started;  // allocations that left the pending status for the first time
    std::set<JobId> removed_jobs;
    std::set<JobId> periodic_jobs;        // updated or launched
    std::set<std::string> freed_classes;  // computed node classes that gained capacity
    std::set<std::string> freed_quotas;   // quotas that changed or gained headroom
    std::set<std::string> nodes;          // nodes that changed, or gained or lost an allocation
    std::set<std::string> deployments;    // deployments that changed, or whose allocations changed
    std::map<std::string, RowPtr<Variables>> variables;  // changed variables; null if deleted
    std::set<std::string> csi_volumes;                   // keys of the changed volumes
    bool rules_changed = false;  // scheduler settings or volume claims changed: retry all blocked evaluations
    bool root_keys = false;      // a root key changed
};
Effects effects_of(const Changes& changes, StatePtr state);

}  // namespace drover::server
