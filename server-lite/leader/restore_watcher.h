// SPDX-License-Identifier: Apache-2.0
// Ends a restore's wait when all nodes have returned, or when none has for an hour. A new leader starts the
// hour again, so no clock that was wrong can shorten it. Also turns a rollback of the servers' storage into a
// restore.
#pragma once
#include <atomic>

#include "server-lite/leader/duty.h"

namespace drover::server {

class RestoreWatcher final : public Duty {
 public:
    RestoreWatcher(Term& term, bool elected) : Duty(term), elected_(elected) {}
    void begin(const State& state) override;
    // Restores the current state, which the log was rolled back to. Only the first call counts. Thread-safe.
    void reconcile();
    // Returns true if a node's highest index shows that `state`, the leader's current one, was rolled back.
    // It then calls reconcile(). Thread-safe.
    bool detect_rollback(const State& state, const std::string& node_id, uint64_t highest_index);

 private:
    void propose_restore();
    // `missing` is the number of missing nodes, unchanged for `idle_ns`.
    void check(size_t missing, int64_t idle_ns);

    const bool elected_;
    const int64_t began_ = replica_.runtime.mono_now();
    std::atomic<bool> reconciling_ = false;
};

}  // namespace drover::server
