// SPDX-License-Identifier: Apache-2.0
// What the leader's duties must hear of the changes that were just published.
#pragma once
#include "server-lite/state/change.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct Effects {
    StatePtr state;              // as they left it
    std::vector<EvalPtr> evals;  // as written, in order
    std::vector<AllocPtr> placed;
    std::vector<AllocPtr> begun;  // were pending, and run, have run or have failed
    std::set<JobId> removed_jobs;
    std::set<JobId> periodic_jobs;        // changed, or launched
    std::set<std::string> freed_classes;  // computed node classes with new room
    std::set<std::string> freed_quotas;   // changed, or with new room
    std::set<std::string> nodes;          // changed, removed, or with allocations that came or made room
    std::set<std::string> deployments;    // changed, or with allocations that did
    std::map<std::string, RowPtr<Variables>> variables;  // changed; null: removed
    std::set<std::string> csi_volumes;                   // changed, by their keys
    bool rules_changed = false;  // of the scheduler, or claims on volumes: what waits may fit anywhere now
    bool root_keys = false;      // one has changed
};
Effects effects_of(const Changes& changes, StatePtr state);

}  // namespace drover::server
