// SPDX-License-Identifier: Apache-2.0
// One server's membership list and failure detector: SWIM with the Lifeguard extensions. Members are probed
// in turn, first directly and then through others. A silent member becomes suspect, and fails unless it
// refutes in time. A server that is slow itself extends its timeouts. Updates piggyback on all messages, and
// periodic full state exchanges heal partitions.
//
// Pure: it has no socket, clock, thread or random source. gossip_io/ (or a simulation) feeds it messages and
// time, and carries out ready() after each call. The update with the highest (incarnation, state) wins, so
// views converge in whatever order updates arrive.
#pragma once
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "proto/gossip/gossip.pb.h"
#include "server-lite/membership/gossip/limits.h"

namespace drover::server::gossip {

struct Address {
    std::string host;
    uint32_t port = 0;
    auto operator<=>(const Address&) const = default;
};

// Part of the error text with which a server refuses a join from another cluster of its region. Do not change
// it: released servers send no error code, so the refusal is recognized by this text.
inline constexpr std::string_view kDifferentClusters = "have states of different clusters";
inline constexpr std::string_view kRemovedServer = "the sender was removed from the cluster";

enum class Channel {
    Datagram,
    Stream,  // a TCP request; pass its response, if any, to Pool::step()
};
struct Outgoing {
    Channel channel;
    Address to;
    Packet packet;
};

enum class Change {
    Alive,  // joined or rejoined
    Updated,
    Failed,
    Left,
    Gone,          // pruned, or reaped long after it left or failed
    NameConflict,  // another server claims a live member's name; the list is unchanged
};
struct Event {
    Change change;
    Member member;
};

struct Ready {
    std::vector<Outgoing> out;
    std::vector<Event> events;
};

class Pool {
 public:
    // `self` has this server's name, address and tags. Times are monotonic nanoseconds with any origin.
    Pool(std::string id, const Profile& profile, Member self, uint64_t seed, int64_t now);

    void tick(int64_t now);  // call at due() or later
    int64_t due() const;
    // Handles a datagram or a stream response. Returns a peer's refusal as FailedPrecondition.
    Status step(int64_t now, const Address& from, const Packet& packet);
    // Returns the response to a ping or full state that arrived on a stream.
    Packet answer(int64_t now, const Packet& packet);
    Ready ready();

    // To join, send this packet on a stream to any member, and pass the response to step().
    Packet full_state(int64_t now) const;
    void set_tags(const std::map<std::string, std::string>& tags);
    // Starts a graceful leave. Wait for leave_announced() before stopping the server.
    void leave(int64_t now);
    bool leave_announced() const;
    // Marks a failed member as left. `prune` also hides it from members().
    Status force_leave(int64_t now, const std::string& name, bool prune);

    // Keeps removed servers out, given their `machine` and `id` tags. Each server decides this for itself,
    // since a live member would refute a rumor.
    using IsRemoved = std::function<bool(std::string_view machine, std::string_view id)>;
    void set_removed(IsRemoved removed) { removed_ = std::move(removed); }
    void evict_removed(int64_t now);  // prunes those that are members
    bool is_from_removed(const Packet& packet) const;
    Packet packet() const;  // an empty one from this server

    const std::string& id() const { return id_; }
    const Member& self() const { return rows_.at(name_).member; }
    const Member* find(const std::string& name) const;  // includes pruned members; null if unknown
    // Returns the members sorted by name, including this server but excluding pruned members.
    std::vector<Member> members() const;

 private:
    struct Row {
        Member member;
        int64_t since = 0;  // time of the last state change
        std::set<std::string> accusers;
        int64_t fails_at = 0;  // when a suspected member is declared failed, unless it refutes the suspicion
        int transmits = 0;     // how often its queued update has been sent
    };
    struct Probe {
        std::string target;
        uint64_t number = 0;
        int64_t indirect_at = 0, ends_at = 0;
        bool answered = false, indirect_sent = false;
        int nacks_missing = 0;
    };
    struct Relay {
        Address from;
        uint64_t number = 0;  // the requester's sequence number
        int64_t nack_at = 0;
        bool nacked = false;
    };

    // pool.cpp: membership state
    void merge(int64_t now, const Member& update, bool from_full_state, const std::string& sender);
    void merge_self(const Member& update);
    std::string join_refusal(const Member& member);
    bool is_removed(const Member& member) const;
    const Member* live_duplicate(const Member& member) const;
    void put(int64_t now, Member member);
    void announce(const Member* before, const Member& after);
    void report_conflict(const Member& other) { ready_.events.push_back({Change::NameConflict, other}); }
    void refute(uint64_t incarnation);
    void broadcast(Row& row);
    void write_member(int64_t now, const Row& row, Member& out) const;

    // pool_tick.cpp: timers
    int64_t next_timer() const;  // excludes the gossip timer
    void compensate_pause(int64_t now);
    void end_probe(int64_t now);
    void begin_probe(int64_t now);
    void probe_indirectly(int64_t now);
    void suspect(int64_t now, Row& row, const std::string& accuser);
    int64_t suspicion_ns(size_t accusers) const;
    void run_relays(int64_t now);
    void relay(int64_t now, const Address& from, const Ping& ping);
    void acknowledged(int64_t now, uint64_t number);
    void run_suspicions(int64_t now);
    void reap_members(int64_t now);
    void gossip(int64_t now);
    void exchange(int64_t now);
    void send(int64_t now, Channel channel, const Member& to, Packet packet);
    void piggyback(int64_t now, const std::string& recipient, Packet& packet);
    template <class Wanted>
    std::vector<Row*> pick(size_t count, Wanted wanted);
    size_t live_peers() const;
    void adjust_slowness(int by);

    const std::string id_, name_;
    const Profile profile_;
    std::mt19937_64 random_;
    std::map<std::string, Row> rows_;
    std::set<std::pair<std::string, std::string>> live_ids_;  // (ID, name) of the other live members
    std::set<std::pair<int, std::string>> broadcasts_;        // queued updates, as (Row::transmits, name)
    std::vector<std::string> round_;                          // members left to probe, taken from the back
    std::optional<Probe> probe_;
    std::map<uint64_t, Relay> relays_;  // by the sequence number of our ping
    uint64_t last_number_ = 0;
    int slowness_ = 0;  // Lifeguard's local health multiplier, which stretches probe timeouts
    static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
    int64_t next_probe_, next_gossip_, next_exchange_, next_reconnect_;
    int64_t next_failure_ = kNever;  // earliest time at which a suspect can fail
    Ready ready_;
    IsRemoved removed_;
};

inline bool is_up(const Member& member) {
    return member.state() == ALIVE || member.state() == SUSPECT;
}
inline Address address_of(const Member& member) {
    return {member.host(), member.port()};
}

}  // namespace drover::server::gossip
