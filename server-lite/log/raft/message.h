// SPDX-License-Identifier: Apache-2.0
// Raft's entries and messages as plain values; raft_io/ serializes them. Names and section numbers follow
// Ongaro's dissertation.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "server-lite/log/consensus.h"

namespace drover::server::raft {

using ServerId = std::string;
using Members = std::vector<Peer>;  // sorted by ID; non-voters are learners

struct LogEntry {
    enum class Kind : uint8_t {
        Command = 0,
        Noop = 1,     // a new leader's first entry; committing it also commits entries of earlier terms
        Members = 2,  // a configuration change
    };
    uint64_t index = 0;
    uint64_t term = 0;
    Kind kind = Kind::Command;
    std::shared_ptr<const std::string> command;  // shared by the log and by all messages that carry it
    Members members;
    size_t bytes() const { return 64 + (command ? command->size() : 0); }
};

// The log position and configuration of a snapshot. The engine handles its data.
struct SnapshotMeta {
    uint64_t index = 0;
    uint64_t term = 0;
    Members members;
};

struct RequestVote {
    uint64_t last_index = 0;
    uint64_t last_term = 0;
    bool pre = false;  // a pre-vote, which changes no term or vote (dissertation 9.6)
    // Set during a leadership transfer. The receiver votes even though it has a live leader (dissertation
    // 4.2.3).
    bool transfer = false;
    // Echoed in the reply. A candidate whose storage was rolled back uses it to ignore replies to its earlier
    // requests.
    uint64_t nonce = 0;
};
struct VoteReply {
    bool pre = false;
    bool granted = false;
    uint64_t nonce = 0;
};
// Without entries, this is a heartbeat or a probe for the point where two logs diverge.
struct AppendEntries {
    uint64_t prev_index = 0;
    uint64_t prev_term = 0;
    uint64_t commit = 0;
    uint64_t round = 0;  // echoed in the reply, to confirm leadership for reads (dissertation 6.4)
    std::vector<LogEntry> entries;
    uint64_t match = 0;  // the last entry that the follower has acknowledged to this leader
    // If this equals the follower's recovery nonce, its recovery from a storage rollback is complete
    // (recover.cpp).
    uint64_t recovered = 0;
};
struct AppendReply {
    bool ok = false;
    uint64_t index = 0;       // if ok, the match index; otherwise the rejected prev_index
    uint64_t hint_index = 0;  // on rejection, the last index at which the logs may match
    uint64_t hint_term = 0;
    uint64_t round = 0;
};
// One chunk of a snapshot. The core leaves `data` and `last` unset; the engine fills them from the file.
struct InstallSnapshot {
    SnapshotMeta snapshot;
    uint64_t offset = 0;
    std::string data;
    bool last = false;
};
struct SnapshotReply {
    uint64_t index = 0;   // the snapshot's index
    uint64_t offset = 0;  // the next offset wanted, so that an interrupted transfer resumes
};
struct TimeoutNow {};  // Makes the target of a leadership transfer start an election (dissertation 3.10).

struct Message {
    ServerId from;
    ServerId to;
    uint64_t term = 0;
    std::variant<RequestVote, VoteReply, AppendEntries, AppendReply, InstallSnapshot, SnapshotReply,
                 TimeoutNow>
        body;
    // While the sender is recovering from a storage rollback (recover.cpp), this is the nonce that identifies
    // the recovery. Otherwise it is 0.
    uint64_t recovery = 0;
};

}  // namespace drover::server::raft
