// SPDX-License-Identifier: Apache-2.0
// Core: the Raft algorithm of one server as a pure state machine. Time comes in by tick(), messages by
// step(), chance by Options.random; what is to be done comes out by ready(). The engine around it repeats, on
// one thread:
//
//     tick, step, propose, read, ...                  as things happen
//     todo = core.ready(), until it is empty():
//         send todo.at_once                           what promises nothing about this server's disk
//         write todo.install, state, entries, piece   in this order; a crash may leave a beginning of it
//         send todo.messages                          what promises just that
//         restore todo.install, apply todo.committed, answer todo.reads
//         core.advance()                              "it is on disk"
//
// step() and the like may be called between ready() and advance() too (the disk is slow); ready() may not.
//
//                   no word of a leader                 a majority would           a majority did
//      Follower ---------------------------> Candidate ------------> Candidate ----------------> Leader
//       ^  ^  ^                              (pre-vote)               (new term)                   |
//       |  |  `----- a leader, a newer term -----'------------------------'                        |
//       |  `------------------------------- a newer term; no majority answers; removed ------------'
//       `- TimeoutNow: straight to the vote
//
// core.cpp: terms and elections. follow.cpp: what a follower does with its leader's log. lead.cpp: what a
// leader does with its followers. recover.cpp: recovery from rolled-back storage.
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
    // A number below the given one. Election timeouts are spread by it over one to two times election_ticks.
    std::function<uint32_t(uint32_t)> random;
    uint32_t heartbeat_ticks = 1;
    uint32_t election_ticks = 10;
    size_t message_bytes_max = 1u << 20;        // entries in one message, and in one round of apply
    size_t in_flight_max = 64;                  // messages with entries that a follower has not answered
    size_t in_flight_bytes_max = 16u << 20;     // and what is in them
    size_t uncommitted_bytes_max = 128u << 20;  // proposals beyond it are refused
    size_t trailing_bytes_max = 32u << 20;
    uint64_t trailing_entries = 10'000;  // kept behind a snapshot for followers that are a little late
    // Returns a nonzero number that this server has never used, even before a rollback of its storage.
    std::function<uint64_t()> nonce = {};
};

// Must be on disk before this server speaks about it. `commit` only speeds up a start; it never passes what
// the disk already has.
struct HardState {
    uint64_t term = 0;
    ServerId vote;
    uint64_t commit = 0;
    bool recovering = false;  // the storage may have lost votes or acknowledged entries
};

struct Stored {
    HardState state;
    SnapshotMeta snapshot;
    std::vector<LogEntry> entries;  // without gaps; may begin before the snapshot's end
    bool commit_exact = false;      // no entry after state.commit was ever applied here
};

struct ReadAnswer {
    uint64_t ticket = 0;
    // A state machine that has applied it sees all that was answered before the read began. Empty: this
    // server could not prove that it leads.
    std::optional<uint64_t> index;
};

struct Ready {
    std::vector<Message> at_once;

    std::optional<SnapshotMeta> install;   // the incoming snapshot is the state now, and the log is empty
    std::optional<HardState> state;        // before the entries: a log is never newer than its term
    std::vector<LogEntry> entries;         // replace everything from the first one's index on
    std::optional<InstallSnapshot> piece;  // goes to the incoming snapshot; with `last`, check the whole

    std::vector<Message> messages;
    std::vector<LogEntry> committed;
    std::vector<ReadAnswer> reads;

    bool empty() const {
        return at_once.empty() && !state && entries.empty() && !piece && !install && messages.empty() &&
               committed.empty() && reads.empty();
    }
};

class Core {
 public:
    // A cluster begins with servers that store the same first_entry(); one with nothing stored waits for a
    // leader.
    Core(Options options, Stored stored);
    static LogEntry first_entry(Members members);

    void tick();
    void step(Message message);
    // The index that the command has if it is committed in term(). Unavailable: not the leader (any more).
    Result<uint64_t> propose(std::string command);
    // The cluster as it shall be. One voter may come, go, or change its role at a time: so any majority of
    // the old cluster and any of the new one have a server in common, and there is no state between the two.
    Result<uint64_t> change_members(Members members);
    // To that voter; empty: to the one that has most of the log. transfers() until it leads or was given up.
    Status transfer(ServerId to);
    bool transfers() const { return !transfer_to_.empty(); }
    // A linearizable read, answered in a Ready.
    void read(uint64_t ticket);

    // Followers learn what is committed with the next entries. Without `news` those that get none are not
    // told of it until their heartbeat: when more is about to come, a message each and its answer are saved.
    // So too, those whom a majority does not need get a few entries together. Who asks without `news` asks
    // with it a moment later, as long as has_news().
    Ready ready(bool news = true);
    bool has_news() const;  // somebody has not been told
    void advance();
    // Instead of advance(), after the last piece: the whole snapshot was damaged. It is fetched anew.
    void refuse_snapshot();
    // What a snapshot of the state at `index` (applied) stands for. Empty: there is a newer one already,
    // perhaps from the leader and about to be installed.
    std::optional<SnapshotMeta> snapshot_at(uint64_t index) const;
    // That snapshot is safe and replaces the older one. A follower that is being sent the old one begins
    // again: better wait while sends_snapshot(), as long as there is room for the log.
    void compact(SnapshotMeta snapshot);
    bool sends_snapshot() const;

    Role role() const { return pre_vote_ ? Role::Follower : role_; }
    uint64_t term() const { return term_; }
    const ServerId& leader() const { return leader_; }  // empty: not known
    uint64_t commit() const { return commit_; }
    const Log& log() const { return log_; }
    uint64_t snapshot_index() const { return snapshot_.index; }
    const SnapshotMeta& snapshot() const { return snapshot_; }
    bool recovering() const { return recovery_ != 0; }
    bool unanimity_suffices() const;  // recovering servers count if all voters agree
    // Whether the state at index `applied` may be older than one that this server has had before.
    bool outdated(uint64_t applied) const;
    // Of a leader: whether that server is accepting entries, and needs neither a snapshot nor recovery.
    bool replicates_to(const ServerId& id) const;
    // Of a leader: the first entry of its term, and how much of the log another server has for sure.
    uint64_t term_start() const { return term_start_; }
    uint64_t match(const ServerId& id) const;

 private:
    // What a leader knows of another server.
    //
    //      Replicate --- refused: a gap ---> Probe --- the place is found ---> Replicate
    //          `---- needs what is compacted ----`----> Snapshot --- the log reaches it ---> Replicate
    struct Follower {
        enum class State { Probe, Replicate, Snapshot };
        struct Flight {
            uint64_t last = 0;
            size_t bytes = 0;
        };
        State state = State::Replicate;
        uint64_t match = 0;   // both logs are the same up to here
        uint64_t place = 0;   // among all answers, of the one that said so
        uint64_t next = 0;    // the next entry to send
        uint64_t commit = 0;  // what it was told
        uint64_t round = 0;   // the newest one that it answered
        bool active = true;   // it answered since the last check
        bool due = true;      // a message is due even without news
        std::deque<Flight> flights;
        size_t flying_bytes = 0;
        uint64_t offset = 0;  // of the next piece; 0 until the follower has answered
        bool piece_sent = false;
        uint64_t recovery = 0;  // the nonce of its latest recovery
        uint64_t barrier = 0;   // the entry that completes that recovery
    };
    struct Incoming {
        ServerId from;
        SnapshotMeta snapshot;
        uint64_t offset = 0;
        bool whole = false;
    };
    struct Read {
        uint64_t ticket = 0;
        uint64_t index = 0;
        uint64_t round = 0;
    };
    enum class Vote { Pre, Real, Transfer };

    // core.cpp
    void send(const ServerId& to, decltype(Message::body) body);
    void follow(uint64_t term, const ServerId& leader);
    void campaign(Vote vote);
    void count_votes();
    void lead();
    bool may_campaign() const;
    bool hears_leader(const ServerId& apart_from) const;
    void refuse_old(const Message& message);
    void on(const ServerId& from, const RequestVote& request);
    void on(const ServerId& from, const VoteReply& reply);
    void on(const ServerId& from, const TimeoutNow& request);
    // follow.cpp
    void on(const ServerId& from, AppendEntries& request);
    void on(const ServerId& from, InstallSnapshot& request);
    void finish_install();
    // lead.cpp
    void on(const ServerId& from, const AppendReply& reply);
    void on(const ServerId& from, const SnapshotReply& reply);
    void lead_tick();
    void check_quorum();
    uint64_t append(LogEntry entry);
    void meet_members();
    uint64_t agreed(uint64_t own, uint64_t Follower::*value) const;
    void count_commit();
    void answer_reads(Ready& todo);
    void replicate(const ServerId& id, Follower& follower, bool news, std::vector<Message>& out);
    bool send_entries(const ServerId& id, Follower& follower, bool news, std::vector<Message>& out);
    bool lacks_news(const Follower& follower) const;
    bool takes_entries(const Follower& follower) const;
    bool may_wait(const Follower& follower) const;
    // recover.cpp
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
    uint64_t handed_ = 0;  // committed entries up to here went out in a Ready
    HardState saved_, writing_;
    bool busy_ = false;                         // between ready() and advance()
    uint64_t recovery_ = 0;                     // the nonce; 0: not recovering
    std::pair<uint64_t, uint64_t> read_floor_;  // term and index; a state before it is outdated

    Role role_ = Role::Follower;
    bool pre_vote_ = false;
    ServerId leader_;
    uint32_t elapsed_ = 0;  // ticks since word of the leader; of a leader, since it last checked its quorum
    uint32_t timeout_ = 0;
    std::map<ServerId, bool> votes_;
    std::set<ServerId> recovering_voters_;  // among votes_
    std::vector<Message> messages_;

    std::optional<Incoming> incoming_;
    std::optional<InstallSnapshot> piece_;
    std::optional<SnapshotMeta> install_;

    std::map<ServerId, Follower> followers_;  // of a leader
    uint64_t term_start_ = 0;                 // its first entry
    uint64_t answers_ = 0;
    uint32_t heartbeat_ = 0;
    size_t uncommitted_bytes_ = 0;
    uint64_t round_ = 0;
    std::deque<Read> reads_;
    std::vector<ReadAnswer> lost_reads_;
    ServerId transfer_to_;
    bool transfer_sent_ = false;
};

}  // namespace drover::server::raft
