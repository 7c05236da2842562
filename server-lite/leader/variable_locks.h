// SPDX-License-Identifier: Apache-2.0
// Expires variable locks. A lock that is not renewed within its TTL is released, and can be acquired again
// after its lock delay. Renewals are not persisted: after an election or a suspend, every TTL restarts.
#pragma once
#include <mutex>
#include <string>
#include <unordered_map>

#include "server-lite/leader/duty.h"
#include "server-lite/runtime/suspend_detector.h"

namespace drover::server {

class VariableLocks final : public Duty {
 public:
    VariableLocks(Term& term, SuspendDetector& awake) : Duty(term), awake_(awake) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    // Restarts the lock's TTL. Returns false if `lock_id` no longer holds the lock.
    bool renew(const std::string& key, const std::string& lock_id);

 private:
    // Updates the lock timer of the variable at `key`. `variable` is null if the variable was deleted.
    void reconcile(const std::string& key, const cmd::StoredVariable* variable);
    struct Timer {
        std::string lock_id;  // empty while the timer measures the delay before an expired lock is free
        int64_t length = 0;
        uint64_t id = 0, generation = 0;
        // SuspendDetector::since() when the timer started. A different value later means that the server was
        // suspended.
        int64_t awake = 0;
    };
    void start(const std::string& key, Timer& timer);
    void on_timer(const std::string& key, uint64_t generation);
    void expire(const std::string& key, const std::string& lock_id);

    SuspendDetector& awake_;
    std::mutex mutex_;
    std::unordered_map<std::string, Timer> timers_;  // by the variable's key
    uint64_t generations_ = 0;
};

}  // namespace drover::server
