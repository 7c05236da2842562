// SPDX-License-Identifier: Apache-2.0
// Heartbeats: one timer a node; a node that is not heard of in time goes down, with evaluations for its jobs
// in the same log entry. The timers are not stored: after a start, and after
// the server slept, every known node has the failover time to report. Also sees to what was placed on a node
// while it went down.
#pragma once
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>

#include "server-lite/leader/duty.h"

namespace drover::server {

class Heartbeats final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

    // Restarts the node's timer; answers the time (ns) within which it must report again.
    int64_t reset(const std::string& node_id);
    void start(const std::string& node_id, int64_t ttl_ns, bool heard = false);
    size_t active() const;

    struct Contact {
        std::optional<int64_t> age_ns;  // of the node's last heartbeat, if this leader received one
        bool overdue = false;           // a running agent would have sent one by now
    };
    Contact contact(const std::string& node_id) const;

 private:
    struct Timer {
        uint64_t id = 0, turn = 0;
        int64_t awake = 0;  // since when the server was, as it was started
        int64_t started = 0;
        bool heard = false;  // started by a heartbeat
    };
    int64_t base_ttl() const;  // needs the mutex; a node's TTL is up to twice this
    void expired(const std::string& node_id, uint64_t turn);
    void mark_down(const std::string& node_id);
    void clear(const std::string& node_id);
    // After something changed on a node that is down or gone. A placement and the end of its node may meet in
    // the log, neither knowing of the other: then no evaluation speaks of the allocation, and here it gets
    // one.
    void look_at_lost(const std::string& node_id);

    mutable std::mutex mutex_;
    std::unordered_map<std::string, Timer> timers_;
    uint64_t turns_ = 0;
};

}  // namespace drover::server
