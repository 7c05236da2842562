// SPDX-License-Identifier: Apache-2.0
// Consensus: what server-lite asks of a replicated log, whoever provides it (open_log.cpp). Knows bytes,
// never commands: what they mean is the StateMachine's business. What every engine must hold to is tested by
// raft_io/conformance_test.cpp.
//
// The engine calls StateMachine and Leadership from one thread at a time, its apply thread, so a leader sees
// one story: the state when its term begins, each change after it, the end. Nothing called there may block.
#pragma once
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::server::raft {

struct Entry {
    uint64_t index = 0;
    uint64_t term = 0;
    std::string_view command;  // while it is applied; empty: the engine's own (a new term, other members)
};

using RecordSink = std::function<Status(std::string_view record)>;
// The next record, or an empty optional at the end.
using RecordSource = std::function<Result<std::optional<std::string>>()>;

class StateMachine {
 public:
    virtual ~StateMachine() = default;
    // Committed entries, in order, each index once, without gaps; durable when this is called. Answers one
    // Status an entry, for its proposer. DataLoss and Unimplemented say that this server cannot read the
    // entry: they are the last, the state is that before it, and neither it nor the server may go on.
    virtual std::vector<Status> apply(std::span<const Entry> entries) = 0;
    // O(1). The function writes the state of this moment as records; it is called once, on any thread.
    virtual std::function<Status(const RecordSink&)> capture() = 0;
    // Replaces the whole state by one that capture() wrote, here or on another server. At any time between
    // two applies, but not while this server leads. After an error the state is what it was.
    virtual Status restore(const RecordSource& source) = 0;
};

// Told when this server begins and ceases to lead: begin, end, begin, end...
class Leadership {
 public:
    virtual ~Leadership() = default;
    // All that earlier terms have committed is applied here. Terms grow.
    virtual void begin(uint64_t term) = 0;
    // What was proposed in the term has been answered. Another server may lead since before this is called.
    virtual void end() = 0;
};

// A server that keeps the log.
struct Peer {
    std::string id;       // never given to another one
    std::string address;  // host:port of its cluster RPC
    bool voter = false;   // others receive all entries, but do not count for a majority

    friend bool operator==(const Peer&, const Peer&) = default;
};

enum class Role { Follower, Candidate, Leader };

// How things stand, as far as this server knows. Its parts belong to one moment.
struct Standing {
    std::string id;              // of this server; made and kept with its log, so that both are lost together
    Role role = Role::Follower;  // Leader: between begin() and end()
    uint64_t term = 0;
    std::optional<Peer> leader;
    int64_t last_contact_ns = 0;  // since the leader was heard of last; 0: it is this one
    uint64_t last_index = 0;      // stored here
    uint64_t commit_index = 0, applied_index = 0, snapshot_index = 0;
    std::string failure;  // why this server cannot store or apply entries; empty if it can
    // The local state may be older than what this server has served before, so it must not answer reads.
    bool outdated = false;
    // When this server found that the whole cluster's log may have lost its latest entries, in Unix ns, or 0.
    int64_t rolled_back_at = 0;
};

class Consensus {
 public:
    // What became of a request. Called once, on the apply thread or before the call returns; must not block.
    //   an index               done, and applied here up to this index
    //   Unavailable            refused, nothing was or will be done: this server does not lead, not in the
    //                          term that was asked for, or not well enough. May be asked anew, here or
    //                          elsewhere
    //   ResourceExhausted      the same: too much waits, or it is too large
    //   Cancelled              cut off, because leadership was lost or the server stops: it may be done, or
    //                          still come to be. The state of the next leader tells
    //   Internal               the same, because of this server's disk
    //   any other              refused by StateMachine::apply (of a proposal), or not possible
    using Done = std::function<void(Result<uint64_t> index)>;

    virtual ~Consensus() = default;

    // An engine opens with what is stored here already applied. From now on it takes part, reached by others
    // at `address`, and calls `leadership`, which outlives it. Once, before all that follows.
    virtual void start(std::string address, Leadership& leadership) = 0;
    // Ends leadership, answers what waits with Cancelled. Idempotent; nothing is called after it.
    virtual void stop() = 0;

    // Puts a command into the log. `term`: only if this server has led since that term began, for what was
    // decided on what only a leader knows. 0: in whatever term.
    virtual void propose(std::string command, uint64_t term, Done done) = 0;
    // Done when all that was committed anywhere before this call is applied here: what the state says from
    // then on is not stale. On any server, if the engine can; else only on the leader.
    virtual void barrier(Done done) = 0;
    virtual Standing standing() const = 0;

    // Members, as the newest entry about them that is stored here has them; itself included.
    virtual std::vector<Peer> peers() const = 0;
    // Where gossip sees the live servers. Lets members that have all changed address find each other.
    virtual void suggest_addresses(const std::vector<Peer>& /*servers*/) {}
    // The first members, told to each of them alike; FailedPrecondition where there are some already.
    virtual void bootstrap(std::vector<Peer> peers, Done done) = 0;
    // On the leader, one safe step at a time (Unavailable while another is under way): adds the server, or
    // gives it this address and vote. A new one comes without a vote, and gets it when it has caught up
    // (Unavailable until then).
    virtual void set_peer(Peer peer, Done done) = 0;
    // May be the leader itself, which then ceases to lead.
    virtual void remove_peer(std::string id, Done done) = 0;
    // Done when that voter leads; empty: whoever is best suited. After an error this server leads on.
    virtual void transfer(std::string id, Done done) = 0;
};

}  // namespace drover::server::raft
