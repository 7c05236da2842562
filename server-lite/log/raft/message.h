// SPDX-License-Identifier: Apache-2.0
// What servers of a Raft cluster keep and tell one another. The names are those of Ongaro's dissertation
// (chapters 3, 4 and 6), so that each message is found where it is explained. Plain values: raft_io/ puts
// them on disk and on the wire.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "server-lite/log/consensus.h"

namespace drover::server::raft {

using ServerId = std::string;
using Members = std::vector<Peer>;  // by id; who is no voter is a learner

struct LogEntry {
    enum class Kind : uint8_t {
        Command = 0,
        Noop = 1,     // the first of each leader: commits what older terms left behind
        Members = 2,  // the cluster from here on
    };
    uint64_t index = 0;
    uint64_t term = 0;
    Kind kind = Kind::Command;
    std::shared_ptr<const std::string> command;  // shared by the log and by all messages that carry it
    Members members;
    size_t bytes() const { return 64 + (command ? command->size() : 0); }
};

// What a snapshot stands for; its bytes are the engine's business.
struct SnapshotMeta {
    uint64_t index = 0;
    uint64_t term = 0;
    Members members;
};

struct RequestVote {
    uint64_t last_index = 0;
    uint64_t last_term = 0;
    bool pre = false;       // only asks whether an election could be won; binds nobody (9.6)
    bool transfer = false;  // the leader itself wants it: its being alive is no reason to refuse (4.2.3)
    uint64_t nonce = 0;     // echoed, so that a candidate ignores replies from before a rollback
};
struct VoteReply {
    bool pre = false;
    bool granted = false;
    uint64_t nonce = 0;
};
// Without entries it is the heartbeat, and the probe for where two logs part.
struct AppendEntries {
    uint64_t prev_index = 0;
    uint64_t prev_term = 0;
    uint64_t commit = 0;
    uint64_t round = 0;  // comes back in the reply: who led when it was sent still leads (6.4)
    std::vector<LogEntry> entries;
    uint64_t match = 0;      // the last entry that the follower has acknowledged to this leader
    uint64_t recovered = 0;  // the follower's recovery with this nonce is complete
};
struct AppendReply {
    bool ok = false;
    uint64_t index = 0;       // ok: both logs are the same up to here. Else the prev_index that was refused,
    uint64_t hint_index = 0;  // and the last place at which the logs may agree, with its term
    uint64_t hint_term = 0;
    uint64_t round = 0;
};
// One piece. The core of the leader leaves `data` and `last` open: the engine reads them from the snapshot.
struct InstallSnapshot {
    SnapshotMeta snapshot;
    uint64_t offset = 0;
    std::string data;
    bool last = false;
};
struct SnapshotReply {
    uint64_t index = 0;   // of the snapshot
    uint64_t offset = 0;  // what is wanted next: a transfer goes on where it was cut
};
struct TimeoutNow {};  // "stand for election at once": the end of a transfer of leadership (3.10)

struct Message {
    ServerId from;
    ServerId to;
    uint64_t term = 0;
    std::variant<RequestVote, VoteReply, AppendEntries, AppendReply, InstallSnapshot, SnapshotReply,
                 TimeoutNow>
        body;
    uint64_t recovery = 0;  // a nonce while the sender is recovering (recover.cpp), else 0
};

}  // namespace drover::server::raft
