// SPDX-License-Identifier: Apache-2.0
// Keeps one heartbeat timer per node. When a timer expires, marks the node down and creates evaluations for
// its jobs in the same log entry. Timers are not persisted. After an election, or after the leader's machine
// resumes from suspend, every node has `failover_heartbeat_ttl` to send a heartbeat.
// It has that time again if the leader may be the cause of its silence. SilencePolicy decides when the wait
// after an election ends early, and when a silent node is taken out of service lookups.
#pragma once
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>

#include "proto/model/agent_report.pb.h"
#include "server-lite/leader/duty.h"
#include "server-lite/leader/silence_policy.h"
#include "server-lite/runtime/suspend_detector.h"

namespace drover::server {

class HealthMonitor;

class Heartbeats final : public Duty {
 public:
    // `elected` is false if the term's duties begin again after a restore.
    Heartbeats(Term& term, SuspendDetector& awake, const HealthMonitor& health, bool elected);
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

    // Restarts the node's timer. Returns the TTL in ns within which the next heartbeat is due.
    int64_t reset(const std::string& node_id);
    enum class Cause { Election, Heartbeat, Other };  // of a timer's start
    void start(const std::string& node_id, int64_t ttl_ns, Cause cause = Cause::Other);
    // Gives an agent that is restarting `failover_heartbeat_ttl`, and records that for the next leader.
    void await_restart(const model::Node& node);
    // Takes a heartbeat's `last_answer_age_ns`, which shows for how long the cluster had no leader.
    void note_last_answer(int64_t age_ns);
    size_t active() const;

    struct Contact {
        std::optional<int64_t> age_ns;  // time since the last heartbeat, if this leader received one
        bool overdue = false;           // a running agent would have sent a heartbeat by now
    };
    Contact contact(const std::string& node_id) const;
    // Returns the IDs of up to 100 overdue nodes, as of at most a second ago.
    std::vector<std::string> silent_nodes();

    struct Received {
        model::NodeReport report;
        int64_t time = 0;  // Unix ns
    };
    using Reports = std::unordered_map<std::string, std::shared_ptr<const Received>>;  // by node ID
    // Keeps a heartbeat's report until the next one, or until the node is down. Ignores an oversized report.
    void record(const std::string& node_id, const model::NodeReport& report);
    Reports reports() const;

 private:
    struct Timer {
        uint64_t id = 0, generation = 0;
        // SuspendDetector::since() when the timer started. A different value later means that the server was
        // suspended.
        int64_t awake = 0;
        int64_t started = 0;
        Cause cause = Cause::Other;
        int64_t due = 0;               // when the heartbeat's successor was due
        int restarts = 0;              // after suspensions and clock steps
        bool services_marked = false;  // see server-lite/serving/silent_services.h
    };
    // Returns the heartbeat TTL without random jitter, which can up to double it. The caller must hold
    // `mutex_`.
    int64_t base_ttl() const;
    bool is_overdue(const Timer& timer, int64_t now) const;  // likewise
    // Returns how much longer a node whose timer has expired may stay silent. The caller must hold `mutex_`.
    int64_t extension(Timer& timer) const;
    void expired(const std::string& node_id, uint64_t generation);
    void mark_down(const std::string& node_id);
    void clear(const std::string& node_id);
    // Creates evaluations for live allocations on a node that is down or removed. A placement can race with
    // the node's failure in the log, and no other evaluation would then cover the allocation.
    void evaluate_lost_allocs(const std::string& node_id);

    // Checks the silent nodes each second, for as long as there is something to decide about one.
    void review();
    void mark_services(const State& state, const std::string& node_id);
    // The caller of these must hold `mutex_`. `search_ns` is the time in which a healthy client finds the
    // leader.
    void schedule_review();
    void shorten_election_wait(const State& state, int64_t search_ns);

    SuspendDetector& awake_;
    const HealthMonitor& health_;
    mutable std::mutex mutex_;
    std::unordered_map<std::string, Timer> timers_;
    SilencePolicy silence_;
    Reports reports_;
    std::vector<std::string> silent_;
    int64_t silent_until_ = 0;  // when to find them again, in monotonic time
    bool review_scheduled_ = false;
    uint64_t generations_ = 0;
    // Timers from before begin() never expire. They only record the last contact while the cluster is on
    // hold.
    uint64_t first_generation_ = UINT64_MAX;
};

}  // namespace drover::server
