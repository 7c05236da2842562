// SPDX-License-Identifier: Apache-2.0
// Pool: what one server knows of the others, and how it finds out who is there. SWIM with Lifeguard's
// additions: each member is asked in turn, by way of others when it is silent, suspected, and given up
// when it does not contradict in time; who is slow itself gives more time. What is new rides along with
// all messages. Whole views are exchanged now and then, which also heals partitions.
//
// Pure: no socket, clock, thread or randomness of its own. gossip_io/ brings messages and time, and
// after each call does what ready() says; simulation_test.cpp does the same for hundreds of them. A
// member's account is the greatest one of (incarnation, state), so all views become the same in whatever
// order accounts arrive.
#pragma once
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

// Part of the refusal between two clusters of one region. Released servers send only text, so it is fixed.
inline constexpr std::string_view kDifferentClusters = "have states of different clusters";

enum class Channel {
    Datagram,
    Stream,  // its answer, if there is one, is for step()
};
struct Outgoing {
    Channel channel;
    Address to;
    Packet packet;
};

enum class Change {
    Alive,  // new, or back
    Updated,
    Failed,
    Left,
    Gone,  // pruned, or left or failed so long ago that it is forgotten
    Twin,  // another server says that it has the name of this living one; nothing has changed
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
    // `self`: name, address and tags. Times are monotonic nanoseconds and may begin anywhere.
    Pool(std::string id, const Profile& profile, Member self, uint64_t seed, int64_t now);

    void tick(int64_t now);  // at due() or later
    int64_t due() const;
    // A datagram, or the answer to what was sent by stream. FailedPrecondition: it is a refusal, with
    // the reason.
    Status step(int64_t now, const Address& from, const Packet& packet);
    // To a ping or a whole view that came by stream.
    Packet answer(int64_t now, const Packet& packet);
    Ready ready();

    // To join: this by stream to anyone, the answer to step().
    Packet whole(int64_t now) const;
    void set_tags(const std::map<std::string, std::string>& tags);
    // Says goodbye. Whoever stops the server waits until told(): then enough others know.
    void leave(int64_t now);
    bool told() const;
    // For an operator who knows that a failed member will not come back. With `prune` it is not even
    // shown.
    Status force_leave(int64_t now, const std::string& name, bool prune);

    const std::string& id() const { return id_; }
    const Member& self() const { return rows_.at(name_).member; }
    const Member* find(const std::string& name) const;  // also one that was pruned; null: not known
    std::vector<Member> members() const;                // by name, with this one, without those pruned
    int slowness() const { return slowness_; }

 private:
    struct Row {
        Member member;
        int64_t since = 0;  // of its state
        std::set<std::string> accusers;
        int64_t fails_at = 0;  // SUSPECT: unless it contradicts
        int told = 0;          // how often its account was sent, while it is in untold_
    };
    struct Probe {
        std::string target;
        uint64_t number = 0;
        int64_t asks_others_at = 0, ends_at = 0;
        bool answered = false, others_asked = false;
        int nacks_missing = 0;
    };
    struct Relay {
        Address from;
        uint64_t number = 0;  // the one that the asker knows
        int64_t nack_at = 0;
        bool nacked = false;
    };

    // pool.cpp: what is known
    void learn(int64_t now, const Member& news, bool of_whole_view, const std::string& sender);
    void learn_of_self(const Member& news);
    std::string why_not(const Member& member);
    void put(int64_t now, Member member);
    void announce(const Member* before, const Member& after);
    void twin(const Member& other) { ready_.events.push_back({Change::Twin, other}); }
    void contradict(uint64_t incarnation);
    void tell(Row& row);
    void write_account(int64_t now, const Row& row, Member& out) const;

    // pool_tick.cpp: what happens with time
    int64_t next_timer() const;  // but gossip's
    void after_a_pause(int64_t now);
    void end_probe(int64_t now);
    void begin_probe(int64_t now);
    void ask_others(int64_t now);
    void suspect(int64_t now, Row& row, const std::string& accuser);
    int64_t suspicion_ns(size_t accusers) const;
    void run_relays(int64_t now);
    void relay(int64_t now, const Address& from, const Ping& ping);
    void acknowledged(int64_t now, uint64_t number);
    void run_suspicions(int64_t now);
    void forget_old(int64_t now);
    void gossip(int64_t now);
    void exchange(int64_t now);
    void send(int64_t now, Channel channel, const Member& to, Packet packet);
    void add_news(int64_t now, const std::string& about_first, Packet& packet);
    Packet packet() const;
    template <class Wanted>
    std::vector<Row*> pick(size_t count, Wanted wanted);
    size_t size_up() const;
    void slower(int by);

    const std::string id_, name_;
    const Profile profile_;
    std::mt19937_64 random_;
    std::map<std::string, Row> rows_;
    std::set<std::pair<int, std::string>> untold_;  // Row::told and the name: what is new for the others
    std::vector<std::string> round_;                // whom to probe, from the end
    std::optional<Probe> probe_;
    std::map<uint64_t, Relay> relays_;  // by number of our ping
    uint64_t last_number_ = 0;
    int slowness_ = 0;
    static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
    int64_t next_probe_, next_gossip_, next_exchange_, next_reconnect_;
    int64_t next_failure_ = kNever;  // of a suspect, at the earliest
    Ready ready_;
};

inline bool is_up(const Member& member) {
    return member.state() == ALIVE || member.state() == SUSPECT;
}
inline Address address_of(const Member& member) {
    return {member.host(), member.port()};
}

}  // namespace drover::server::gossip
