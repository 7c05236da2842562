// SPDX-License-Identifier: Apache-2.0
// Decides what a node's silence means. It says something about the node only if other nodes have reached this
// leader meanwhile, because otherwise the leader may be the one that is cut off. Heartbeats owns the timers,
// asks this class under its mutex, and acts on the answers. Times are monotonic, in ns. Pure.
#pragma once
#include <cstddef>
#include <cstdint>
#include <optional>

#include "proto/model/node.pb.h"

namespace drover::server {

// Returns true if the node's agent should be looking for the leader.
bool should_report_promptly(const model::Node& node);

class SilencePolicy {
 public:
    struct Settings {
        int64_t elected_at = 0;
        int64_t grace_ns = 0;         // `heartbeat_grace`
        int64_t failover_ttl_ns = 0;  // the full wait after an election
        bool may_shorten = false;     // that wait may end early
    };
    explicit SilencePolicy(const Settings& settings)
        : settings_(settings), reachable_since_(settings.elected_at), may_shorten_(settings.may_shorten) {}

    // Records a heartbeat from any node. `interval_ns` is the longest time between a healthy node's
    // heartbeats.
    void note_heartbeat(int64_t now, int64_t interval_ns);
    // Records when a node last had an answer from a leader, which shows for how long the cluster had none.
    void note_last_answer(int64_t time);
    int64_t last_heartbeat() const { return last_heartbeat_; }

    // Returns true until the wait after the election has been decided.
    bool may_shorten_election_wait() const { return may_shorten_; }
    // Returns an earlier end for that wait, at most once, when the outage was short and most nodes are back.
    // `search_ns` is the time in which a healthy client finds the leader.
    std::optional<int64_t> shorten_election_wait(int64_t now, int64_t search_ns, size_t reported,
                                                 size_t nodes);

    struct Silence {
        int64_t since = 0;
        bool follows_heartbeat = false;  // otherwise, the node first has to find this leader
    };
    bool is_probably_dead(const Silence& silence, int64_t now, int64_t interval_ns, int64_t search_ns) const;

 private:
    const Settings settings_;
    int64_t last_heartbeat_ = 0;
    int64_t reachable_since_;  // when the last period without any heartbeat ended
    bool may_shorten_;
    bool outage_was_short_ = false;
};

}  // namespace drover::server
