// SPDX-License-Identifier: Apache-2.0
// One server's Raft algorithm as a pure state machine. Its inputs are tick(), step() and Options::random; its
// output is ready(). The engine around it repeats, on one thread:
//
//     tick, step, propose, read, ...               as events arrive
//     todo = core.ready(), until it is empty():
//       send todo.early_messages                   these do not depend on the write
//       write todo.install, state, entries, chunk  in this order; a crash may leave any prefix
//       send todo.messages                         these require that the write is durable
//       restore todo.install, apply todo.committed, answer todo.reads
//       core.advance()
//
// Between ready() and advance(), the engine may call step() and the other inputs, but not ready().
//
//              election timeout             wins the pre-vote            wins the vote
//     Follower ----------------> Candidate ------------------> Candidate -------------> Leader
//                                (pre-vote)                    (new term)
//
// TimeoutNow skips the pre-vote. A candidate steps down when it sees a leader or a newer term. A leader steps
// down when it sees a newer term, loses its quorum, or is removed.
//
// core.cpp has terms and elections, follow.cpp and lead.cpp the two sides of replication, and recover.cpp the
// recovery from rolled-back storage.
#pragma once
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "base/result.h"
#include "server-lite/log/consensus.h"
#include "server-lite/log/raft/log.h"

namespace drover::server::raft {

struct Options {
    ServerId id;
    // Returns a random number below its argument. It spreads election timeouts over one to two times
    // election_ticks.
    std::function<uint32_t(uint32_t)> random;
    uint32_t heartbeat_ticks = 1;
    uint32_t election_ticks = 10;
    size_t message_bytes_max = 1u << 20;        // limits the entries in one message or apply batch
    size_t in_flight_max = 64;                  // unacknowledged AppendEntries per follower
    size_t in_flight_bytes_max = 16u << 20;     // total size of those messages
    size_t uncommitted_bytes_max = 128u << 20;  // the leader rejects proposals beyond this backlog
    size_t trailing_bytes_max = 32u << 20;
    uint64_t trailing_entries = 10'000;  // kept after compaction, for followers that lag slightly
    // Returns a nonzero number that this server has never used, even before a rollback of its storage.
    std::function<uint64_t()> nonce = {};
};

// The state that must be on disk before the server sends any message that depends on it. `commit` is stored
// only to speed up a restart, and never exceeds the last stored index.
struct HardState {
    uint64_t term = 0;
    ServerId vote;
    uint64_t commit = 0;
    bool recovering = false;  // the storage may have lost votes or acknowledged entries
};

struct Stored {
    HardState state;
    SnapshotMeta snapshot;
    std::vector<LogEntry> entries;  // contiguous; may overlap the snapshot
    bool commit_exact = false;      // true if this server never applied an entry after state.commit
};

struct ReadResult {
    uint64_t ticket = 0;
    // The read index: once it is applied, the state includes every write acknowledged before the read began.
    // Empty if this server could not confirm its leadership.
    std::optional<uint64_t> index;
};

struct Ready {
    std::vector<Message> early_messages;

    std::optional<SnapshotMeta> install;  // the received snapshot replaces the state and the log
    // Write this before `entries`, so that no stored entry has a later term than the stored term.
    std::optional<HardState> state;
    // Entries to write. They replace all stored entries at or after the index of the first one.
    std::vector<LogEntry> entries;
    // Part of an incoming snapshot. Verify the whole snapshot after writing its last chunk.
    std::optional<InstallSnapshot> chunk;

    std::vector<Message> messages;
    std::vector<LogEntry> committed;
    std::vector<ReadResult> reads;

    bool empty() const {
        return early_messages.empty() && !state && entries.empty() && !chunk && !install &&
               messages.empty() && committed.empty() && reads.empty();
    }
};

class RaftCore {
 public:
    // To bootstrap, all initial servers store the same first_entry(). A server with empty storage waits for a
    // leader.
    RaftCore(Options options, Stored stored);
    static LogEntry first_entry(Members members);

    void tick();
    void step(Message message);
    // Returns the index that the command will have if it commits in term(). Fails with Unavailable on a
    // non-leader.
    Result<uint64_t> propose(std::string command);
    // Proposes a new configuration. Only one voter may be added or removed at a time, so old and new
    // majorities always overlap and joint consensus is not needed.
    Result<uint64_t> change_members(Members members);
    // Transfers leadership to a voter, or to the most up-to-date one if `to` is empty. transfers() is true
    // until that succeeds or times out.
    Status transfer(ServerId to);
    bool transfers() const { return !transfer_to_.empty(); }
    // Starts a linearizable read. Its result arrives in a later Ready.
    void read(uint64_t ticket);

    // Returns the work that the caller must do next. With `flush` false, the leader sends fewer messages: a
    // new commit index waits for the next entries or heartbeat, and followers outside the fastest majority
    // get their entries in batches. While needs_flush() is true, the caller must soon call ready(true).
    Ready ready(bool flush = true);
    bool needs_flush() const;
    void advance();
    // Call instead of advance() if the received snapshot fails verification. It is then fetched again.
    void reject_snapshot();
    // Returns the metadata for a snapshot at the applied `index`. Empty if a newer snapshot exists, possibly
    // one from the leader that is about to be installed.
    std::optional<SnapshotMeta> snapshot_at(uint64_t index) const;
    // Drops log entries that `snapshot` covers; the snapshot must already be durable. Compaction restarts any
    // snapshot transfer to a follower, so the caller should postpone it while sends_snapshot() is true,
    // unless the log grows too large.
    void compact(SnapshotMeta snapshot);
    bool sends_snapshot() const;

    Role role() const { return pre_vote_ ? Role::Follower : role_; }
    uint64_t term() const { return term_; }
    const ServerId& leader() const { return leader_; }  // empty if unknown
    uint64_t commit() const { return commit_; }
    const Log& log() const { return log_; }
    uint64_t snapshot_index() const { return snapshot_.index; }
    const SnapshotMeta& snapshot() const { return snapshot_; }
    bool recovering() const { return recovery_ != 0; }
    // Whether a decision of all voters is valid even if some are recovering from a storage rollback.
    bool unanimity_suffices() const;
    // Whether the state at index `applied` may be older than a state that this server had before a restart or
    // a storage rollback.
    bool outdated(uint64_t applied) const;
    // Leader only: whether that server is accepting entries, and needs neither a snapshot nor recovery.
    bool replicates_to(const ServerId& id) const;
    // Leader only: the first index of its term, and a server's match index.
    uint64_t term_start() const { return term_start_; }
    uint64_t match(const ServerId& id) const;

 private:
    // The leader's replication progress for one server.
    //
    //     Replicate --- append rejected ---> Probe --- logs match ---> Replicate
    //     Replicate or Probe --- next entry was compacted ---> Snapshot --- installed ---> Replicate
    struct Follower {
        enum class State { Probe, Replicate, Snapshot };
        struct InFlight {
            uint64_t last = 0;
            size_t bytes = 0;
        };
        State state = State::Replicate;
        uint64_t match = 0;        // highest index known to be replicated
        uint64_t reply_order = 0;  // orders followers with equal `match` by which replied first
        uint64_t next = 0;         // the next entry to send
        uint64_t commit = 0;       // the last commit index sent
        uint64_t round = 0;        // the latest leadership check for reads that the follower acknowledged
        bool active = true;        // the follower has responded since the last quorum check
        bool due = true;           // a heartbeat is due
        std::deque<InFlight> in_flight;
        size_t in_flight_bytes = 0;
        uint64_t offset = 0;  // snapshot offset to send next; 0 until the follower responds
        bool chunk_sent = false;
        uint64_t recovery = 0;  // nonce of the follower's latest recovery from a storage rollback
        uint64_t barrier = 0;   // index of the no-op entry that must commit to complete that recovery
    };
    struct Incoming {
        ServerId from;
        SnapshotMeta snapshot;
        uint64_t offset = 0;
        bool complete = false;
    };
    struct Read {
        uint64_t ticket = 0;
        uint64_t index = 0;
        uint64_t round = 0;
    };
    enum class Vote { Pre, Real, Transfer };

    // Defined in core.cpp.
    void send(const ServerId& to, decltype(Message::body) body);
    void become_follower(uint64_t term, const ServerId& leader);
    void campaign(Vote vote);
    void count_votes();
    void become_leader();
    bool may_campaign() const;
    bool has_live_leader(const ServerId& except) const;
    void reject_stale(const Message& message);
    void on(const ServerId& from, const RequestVote& request);
    void on(const ServerId& from, const VoteReply& reply);
    void on(const ServerId& from, const TimeoutNow& request);
    // Defined in follow.cpp.
    void on(const ServerId& from, AppendEntries& request);
    void on(const ServerId& from, InstallSnapshot& request);
    void finish_install();
    // Defined in lead.cpp.
    void on(const ServerId& from, const AppendReply& reply);
    void on(const ServerId& from, const SnapshotReply& reply);
    void lead_tick();
    void check_quorum();
    uint64_t append(LogEntry entry);
    void sync_followers();
    uint64_t quorum_value(uint64_t own, uint64_t Follower::*value) const;
    void advance_commit();
    void answer_reads(Ready& todo);
    void replicate(const ServerId& id, Follower& follower, bool flush, std::vector<Message>& out);
    bool send_entries(const ServerId& id, Follower& follower, bool flush, std::vector<Message>& out);
    bool has_deferred(const Follower& follower) const;
    bool can_send_entries(const Follower& follower) const;
    bool can_defer(const Follower& follower) const;
    // Defined in recover.cpp.
    void track_own_recovery(const AppendEntries& request);
    void track_peer_recovery(const Message& message);
    void end_recovery();
    bool trusted(const ServerId& id) const;

    Options options_;
    SnapshotMeta snapshot_;
    Log log_;
    uint64_t term_ = 0;
    ServerId vote_;
    uint64_t commit_ = 0;
    uint64_t delivered_ = 0;  // last committed index returned in a Ready
    HardState saved_, writing_;
    bool busy_ = false;      // between ready() and advance()
    uint64_t recovery_ = 0;  // identifies the current recovery from a storage rollback; 0 if there is none
    // The (term, index) that the state machine must reach before outdated() returns false.
    std::pair<uint64_t, uint64_t> read_floor_;

    Role role_ = Role::Follower;
    bool pre_vote_ = false;
    ServerId leader_;
    uint32_t elapsed_ = 0;  // ticks since leader contact or, on a leader, since the last quorum check
    uint32_t timeout_ = 0;
    std::map<ServerId, bool> votes_;
    std::set<ServerId> recovering_voters_;  // the servers in votes_ that are recovering
    std::vector<Message> messages_;

    std::optional<Incoming> incoming_;
    std::optional<InstallSnapshot> chunk_;
    std::optional<SnapshotMeta> install_;

    std::map<ServerId, Follower> followers_;  // leader only
    uint64_t term_start_ = 0;                 // index of the leader's first entry
    uint64_t replies_ = 0;
    uint32_t heartbeat_ = 0;
    size_t uncommitted_bytes_ = 0;
    uint64_t round_ = 0;
    std::deque<Read> reads_;
    std::vector<ReadResult> failed_reads_;
    ServerId transfer_to_;
    bool transfer_sent_ = false;
};

}  // namespace drover::server::raft
