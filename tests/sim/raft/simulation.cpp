// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/raft/simulation.h"

#include "tests/sim/raft/rollbacks.h"

namespace drover::sim {
namespace {

using server::raft::LogEntry;
using server::raft::Members;
using server::raft::Message;
using server::raft::Role;
using server::raft::ServerId;

constexpr uint64_t kFaultTicks = 600;
constexpr uint64_t kHealingTicks = 1500;
// An isolated leader must step down within this time: just over 3 election timeouts on the slowest clock.
constexpr uint64_t kAloneTicks = 80;
constexpr uint64_t kDelayTicksMax = 100;  // maximum message delay

class Simulation {
 public:
    Simulation(uint64_t seed, bool trace)
        : random_(seed * 0x9e3779b97f4a7c15 + 1),
          trace_(trace),
          rolls_back_(seed % 2 == 0),
          cluster_([this](Message m) { post(std::move(m)); }) {
        const uint32_t count = 1 + below(7);
        const uint32_t initial_voters = 1 + below(count);
        Members members;
        for (uint32_t i = 0; i < initial_voters; ++i) members.push_back({name(i), "", true});
        // Similar timeouts make several servers campaign at once.
        const uint32_t spread = chance(50) ? 1 + below(4) : UINT32_MAX;
        options_.random = [this, spread](uint32_t limit) {
            return below(healing_ ? limit : std::min(limit, spread));
        };
        options_.election_ticks = 5 + below(8);
        // Sometimes use limits low enough to be reached.
        if (chance(30)) options_.uncommitted_bytes_max = 500 + below(2000);
        if (chance(30)) options_.in_flight_bytes_max = 100 + below(1000);
        if (chance(30)) options_.trailing_bytes_max = below(500);
        for (uint32_t i = 0; i < count; ++i) add(i < initial_voters ? members : Members());
        loss_ = below(3) == 0 ? 0 : below(25);
        delay_ = 1 + below(6);
        late_ = below(2) == 0 ? 0 : below(10);
        snapshots_ = chance(30) ? 30 : 3;
        writes_ = chance(30) ? 10 : 60;
        // Vary the fault mix: a bug that needs two particular faults rarely shows when all are active.
        for (auto* often : {&crashes_, &partitions_, &changes_, &transfers_, &pauses_, &hangs_, &losses_})
            *often = below(4);
    }

    Outcome run() {
        for (; now_ < kFaultTicks; ++now_) {
            inject_faults();
            pass();
            if (trace_ && cluster_.describe() != output_) trace("{}", output_ = cluster_.describe());
        }
        trace("fault injection ends");
        heal();
        if (rollbacks_.needs_operator()) return outcome_;
        read_without_writing();
        replace_lost();
        write_everywhere();
        hand_over();
        write_everywhere();
        expect_stable_leader();
        if (rolls_back_) roll_back_undetected(*any().server);
        if (cluster_.reads_open() > 0)
            throw Violation(fmt::format("{} reads were never answered", cluster_.reads_open()));
        outcome_.committed = cluster_.committed();
        outcome_.reads = cluster_.reads_answered();
        for (const auto& [id, server] : cluster_.servers()) outcome_.snapshots += server->installed;
        return outcome_;
    }

 private:
    // A server and its injected faults.
    struct Host {
        Server* server;
        uint32_t speed;                 // clock rate in percent
        bool stopped = false;           // paused, as by SIGSTOP or a VM migration
        std::vector<Message> inbox;     // messages that arrived while it was paused
        uint64_t last_contact = 0;      // tick of its last message; current unless it leads other voters
        uint64_t disk_hangs_until = 0;  // no write completes before this tick
        bool lost = false;              // permanently gone, with its disk

        const ServerId& id() const { return server->id(); }
        bool runs() const { return server->up() && !stopped; }
        bool leads() const { return runs() && server->core().role() == Role::Leader; }
    };

    uint32_t below(uint32_t limit) {
        random_ ^= random_ << 13;
        random_ ^= random_ >> 7;
        random_ ^= random_ << 17;
        return limit ? static_cast<uint32_t>((random_ >> 20) % limit) : 0;
    }
    bool chance(uint32_t percent) { return below(100) < percent; }
    Host& any() { return hosts_[below(static_cast<uint32_t>(hosts_.size()))]; }
    static ServerId name(size_t number) { return ServerId(1, static_cast<char>('a' + number)); }
    Host& host(const ServerId& id) { return hosts_[static_cast<size_t>(id[0] - 'a')]; }

    template <class... Args>
    void trace(fmt::format_string<Args...> format, Args&&... args) {
        if (trace_) fmt::print("{:5} {}\n", now_, fmt::format(format, std::forward<Args>(args)...));
    }

    // Adds a server. It is bootstrapped if it is one of `members`, and otherwise has an empty disk.
    void add(const Members& members) {
        auto options = options_;
        options.id = name(hosts_.size());
        options.message_bytes_max = 64 + below(400);
        options.in_flight_max = 1 + below(6);
        // Vary log retention, so one leader must send a snapshot where another still has the entries.
        options.trailing_entries = chance(70) ? below(8) : 100;
        auto& server = cluster_.add(std::move(options));
        if (std::any_of(members.begin(), members.end(), [&](auto& m) { return m.id == server.id(); })) {
            server.disk.entries = {server::raft::RaftCore::first_entry(members)};
            server.disk.state.term = 1;
        }
        server.start();
        hosts_.push_back({&server, 50 + below(100), false, {}, now_});
    }

    // Models the network, which drops, delays, duplicates and reorders messages.
    void post(Message message) {
        if (chance(loss_)) return;
        // Snapshot data may be corrupted.
        auto* chunk = std::get_if<server::raft::InstallSnapshot>(&message.body);
        if (chunk && !chunk->data.empty() && chance(loss_ / 5)) chunk->data[0] ^= 1;
        if (chance(loss_ / 2)) arriving(below(10 * delay_)).push_back(message);
        // Some messages arrive long after their term has ended.
        arriving(below(chance(late_) ? kDelayTicksMax : delay_)).push_back(std::move(message));
    }
    std::vector<Message>& arriving(uint64_t ticks) {
        return wire_[(now_ + std::max<uint64_t>(ticks, 1)) % wire_.size()];
    }

    void pass() {
        auto& arrived = wire_[now_ % wire_.size()];
        for (auto& message : arrived) deliver(std::move(message));
        arrived.clear();
        for (auto& host : hosts_) {
            if (!host.runs()) {
                host.last_contact = now_;
                continue;
            }
            auto& server = *host.server;
            for (uint32_t ticks = host.speed / 100 + (chance(host.speed % 100) ? 1 : 0); ticks > 0; --ticks)
                server.core().tick();
            cluster_.check(server);
            if (server.replaces() && chance(10 * hangs_)) hang(host);
            server.flush = chance(50);
            // The slower the disk, the fewer steps of the loop fit into a tick.
            const bool hangs = host.disk_hangs_until > now_ && server.writing();
            uint32_t steps = healing_ ? 30 : hangs ? 0 : below(12);
            for (; steps > 0 && server.work(); --steps) {
                cluster_.check(server);
                if (!healing_ && crashes_ > 0 && below(1000) < server.crash_weight() * crashes_) {
                    crash(host);
                    break;
                }
            }
            if (!server.up()) continue;
            if (leads_while_isolated(host))
                throw Violation(
                    fmt::format("{} still leads long after losing contact with all peers", host.id()));
            if (chance(snapshots_)) server.take_snapshot();
        }
    }

    void deliver(Message message) {
        auto& to = host(message.to);
        if (to.stopped) return to.inbox.push_back(std::move(message));
        to.last_contact = now_;
        cluster_.receive(std::move(message));
    }

    // Stalls the disk. Messages in flight to the host are delivered during the stall, and again later.
    void hang(Host& host) {
        host.disk_hangs_until = now_ + below(50);
        for (const auto& messages : wire_)
            for (const auto& message : messages)
                if (message.to == host.id()) deliver(message);
    }

    bool leads_while_isolated(Host& host) const {
        const auto& core = host.server->core();
        if (core.role() != Role::Leader || voters(core.log().members()) < 2) host.last_contact = now_;
        return now_ >= host.last_contact + kAloneTicks;
    }

    void inject_faults() {
        if (chance(writes_)) propose();
        if (chance(20)) read();
        if (chance(2 * crashes_)) crash(any());
        if (chance(6)) start(any());
        if (chance(2 * partitions_)) partition();
        if (chance(3)) cluster_.cut.clear();
        if (chance(4 * changes_)) change_members();
        if (chance(2 * transfers_)) transfer();
        if (chance(pauses_)) any().stopped = true;
        if (chance(4)) wake();
        if (chance(2 * hangs_)) hang(any());
        if (below(1000) < 2 * losses_) lose(any());
        if (chance(5)) any().speed = 50 + below(100);
        if (rolls_back_ && chance(10)) rollbacks_.copy(*any().server);
        if (rolls_back_ && chance(4)) roll_back(any());
    }

    void roll_back(Host& host) {
        if (host.lost || !lost_.empty() || !rollbacks_.restore(*host.server)) return;
        trace("{} is rolled back", host.id());
        ++outcome_.rollbacks;
        if (chance(80)) start(host);
    }

    // Restores a follower's older disk image. Only the leader's messages reveal this to the follower.
    void roll_back_undetected(Server& server) {
        if (&server == only_leader()) return;
        Disk image = server.disk;
        write_everywhere();
        if (!server.up()) return;
        cluster_.roll_back(server, std::move(image));
        server.start();
        write_everywhere();
    }

    void propose() {
        for (auto& host : hosts_) {
            if (!host.leads()) continue;
            const uint32_t count = 1 + (chance(5) ? below(20) : 0);
            for (uint32_t i = 0; i < count; ++i)
                (void)host.server->core().propose(fmt::format("{}", ++commands_));
        }
    }

    void read() {
        for (auto& host : hosts_)
            if (host.leads()) cluster_.read(*host.server);
    }

    // Resumes paused servers. A stale leader may handle a read before it learns of the new term.
    void wake() {
        for (auto& host : hosts_) {
            if (!std::exchange(host.stopped, false)) continue;
            if (host.leads()) cluster_.read(*host.server);
            if (host.runs() && chance(50))
                while (host.server->work()) cluster_.check(*host.server);
            for (auto& message : std::exchange(host.inbox, {})) deliver(std::move(message));
        }
    }

    void crash(Host& host) {
        if (!host.server->up()) return;
        trace("{} crashes{}", host.id(), host.server->writing() ? " while it writes" : "");
        cluster_.crash(*host.server, chance(30) ? 1 : below(6));
        host.inbox.clear();
        ++outcome_.crashes;
        // Restart quickly, while earlier messages may still be in flight.
        if (chance(50)) start(host);
    }

    void start(Host& host) {
        if (host.server->up() || host.lost) return;
        trace("{} starts", host.id());
        host.server->start();
    }

    // Destroys a server and its disk for good, unless the other servers might then lack a majority.
    void lose(Host& host) {
        if (host.lost || !lost_.empty() || voters(cluster_.members()) < 3 || changes_under_way()) return;
        if (rollbacks_.recovering()) return;
        trace("{} is lost", host.id());
        lost_ = host.id();
        host.lost = true;
        if (host.server->up()) cluster_.crash(*host.server);
        ++outcome_.losses;
        const uint64_t max_applied = host.server->max_applied;
        add({});
        hosts_.back().server->max_applied = max_applied;  // clients see the replacement as the same server
    }

    // Whether an uncommitted configuration exists on any disk, in memory or in flight.
    bool changes_under_way() const {
        auto changes = [&](const LogEntry& entry) {
            return entry.kind == LogEntry::Kind::Members && entry.index > cluster_.committed();
        };
        auto brings = [&](const Message& message) {
            const auto* append = std::get_if<server::raft::AppendEntries>(&message.body);
            return append && std::any_of(append->entries.begin(), append->entries.end(), changes);
        };
        auto bring = [&](const auto& messages) {
            return std::any_of(messages.begin(), messages.end(), brings);
        };
        return std::any_of(wire_.begin(), wire_.end(), bring) ||
               std::any_of(hosts_.begin(), hosts_.end(), [&](const Host& host) {
                   const auto& server = *host.server;
                   return (server.up() && server.core().log().members_index() > cluster_.committed()) ||
                          std::any_of(server.disk.entries.begin(), server.disk.entries.end(), changes) ||
                          bring(host.inbox);
               });
    }

    // Partitions the network in one of five randomly chosen patterns, some of them one-way.
    void partition() {
        const auto kind = below(5);
        const auto& chosen = any().id();
        std::vector<bool> side;
        for (size_t i = 0; i < hosts_.size(); ++i) side.push_back(chance(50));
        for (size_t i = 0; i < hosts_.size(); ++i)
            for (size_t j = 0; j < hosts_.size(); ++j) {
                const auto &from = hosts_[i].id(), &to = hosts_[j].id();
                const bool apart = side[i] != side[j], with_chosen = from == chosen || to == chosen;
                if ((kind == 0 && apart) || (kind == 1 && with_chosen) || (kind == 2 && to == chosen) ||
                    (kind == 3 && apart && !with_chosen) || (kind == 4 && chance(30)))
                    cluster_.cut.insert({from, to});
            }
        trace("partition of kind {} around {}", kind, chosen);
    }

    void change(Members& members, const ServerId& id) {
        const auto found = std::find_if(members.begin(), members.end(), [&](auto& m) { return m.id == id; });
        if (found == members.end())
            members.push_back({id, "", chance(50)});
        else if (chance(50))
            found->voter = !found->voter;
        else
            members.erase(found);
    }

    void change_members() {
        for (auto& host : hosts_) {
            if (!host.leads()) continue;
            auto& core = host.server->core();
            Members members = core.log().members();
            if (!lost_.empty())
                std::erase_if(members, [&](const auto& member) { return member.id == lost_; });
            else
                for (uint32_t changes = chance(20) ? 2 : 1; changes > 0; --changes) {
                    const auto& chosen = any();
                    if (!chosen.lost) change(members, chosen.id());
                }
            if (members != core.log().members() && core.change_members(members)) {
                ++outcome_.changes;
                trace("{} changes the members: {}", host.id(), names(members));
            }
        }
        forget_lost();
    }

    void forget_lost() {
        const auto& members = cluster_.members();
        if (std::none_of(members.begin(), members.end(), [&](const auto& m) { return m.id == lost_; }))
            lost_.clear();
    }

    void transfer() {
        for (auto& host : hosts_)
            if (host.leads() && host.server->core().transfer(chance(30) ? ServerId() : any().id()))
                ++outcome_.transfers;
    }

    // Ends all faults. From here on, the cluster must make progress.
    void heal() {
        healing_ = true;
        loss_ = late_ = 0;
        delay_ = 2;
        cluster_.cut.clear();
        wake();
        for (auto& messages : wire_) messages.clear();
        for (auto& host : hosts_) {
            start(host);
            host.speed = 100;
        }
    }

    // Runs until there is exactly one leader and done(leader) holds.
    template <class Done>
    void until(const char* what, const Done& done) {
        for (const uint64_t end = now_ + kHealingTicks; now_ < end; ++now_) {
            Server* leader = only_leader();
            if (leader && done(*leader)) return;
            pass();
        }
        throw Violation(
            fmt::format("{}: no progress after fault injection ended: {}", what, cluster_.describe()));
    }

    Server* only_leader() {
        Server* found = nullptr;
        for (auto& host : hosts_)
            if (host.leads()) {
                if (found) return nullptr;
                found = host.server;
            }
        return found;
    }

    // Checks that a linearizable read completes even if no write follows it.
    void read_without_writing() {
        const size_t before = cluster_.reads_answered();
        uint64_t asked = 0;
        until("a read", [&](Server& leader) {
            if (std::exchange(asked, leader.core().term()) != leader.core().term()) cluster_.read(leader);
            return cluster_.reads_answered() > before && leader.machine().index >= cluster_.read_index();
        });
    }

    void replace_lost() {
        until("a lost server is removed", [&](Server&) {
            if (!lost_.empty()) change_members();
            return lost_.empty();
        });
    }

    void write_everywhere() {
        uint64_t index = 0, term = 0;
        until("a write", [&](Server& leader) {
            auto& core = leader.core();
            if (index == 0 || core.log().term_at(index) != term) {
                const auto proposed = core.propose("the end");
                index = proposed ? *proposed : 0;
                term = core.term();
                return false;
            }
            const auto& members = core.log().members();
            return std::all_of(members.begin(), members.end(), [&](const auto& member) {
                const Server& server = *host(member.id).server;
                return server.machine().index >= index && !server.core().outdated(server.machine().index);
            });
        });
    }

    // Transfers leadership, and checks that the target is elected in the very next term. A later term is
    // accepted if a non-member already has a higher term, since that can force another election.
    void hand_over() {
        const Server* leader = only_leader();
        const uint64_t term = leader->core().term();
        const bool stranger = std::any_of(hosts_.begin(), hosts_.end(), [&](const Host& host) {
            return host.server->up() && host.server->core().term() > term;
        });
        ServerId to;
        for (const auto& member : leader->core().log().members())
            if (member.voter && member.id != leader->id()) to = member.id;
        if (to.empty()) return;
        until("a transfer", [&](Server& now) {
            if (now.id() == to) return true;
            if (!now.core().transfers()) (void)now.core().transfer(to);
            return false;
        });
        if (host(to).server->core().term() != term + 1 && !stranger)
            throw Violation(fmt::format("{} was not elected at once: {}", to, cluster_.describe()));
    }

    // Checks that a partitioned or removed server cannot depose the leader.
    void expect_stable_leader() {
        Server* leader = only_leader();
        const uint64_t term = leader->core().term();
        const auto& away = any().id();
        const bool from_all = chance(50);
        if (voters(leader->core().log().members()) > 2 && away != leader->id())
            for (auto& host : hosts_)
                if (from_all || host.server == leader)
                    cluster_.cut.insert({{host.id(), away}, {away, host.id()}});
        for (const uint32_t ticks : {3 * options_.election_ticks, 2 * options_.election_ticks}) {
            for (const uint64_t end = now_ + ticks; now_ < end; ++now_) pass();
            cluster_.cut.clear();
        }
        if (only_leader() != leader || leader->core().term() != term)
            throw Violation(fmt::format("{} lost its leadership without a reason: {}", leader->id(),
                                        cluster_.describe()));
    }

    uint64_t random_;
    bool trace_, rolls_back_;
    std::string output_;
    uint64_t now_ = 0;
    server::raft::Options options_;                              // shared by all servers
    std::vector<Host> hosts_;                                    // in name order
    std::array<std::vector<Message>, kDelayTicksMax + 1> wire_;  // messages by arrival tick
    ServerId lost_;                                              // a lost server that is still a member
    uint32_t loss_ = 0, delay_ = 1, late_ = 0, snapshots_ = 0, writes_ = 0;
    uint32_t crashes_ = 0, partitions_ = 0, changes_ = 0, transfers_ = 0, pauses_ = 0, hangs_ = 0,
             losses_ = 0;
    bool healing_ = false;
    uint64_t commands_ = 0;
    Cluster cluster_;
    Rollbacks rollbacks_{cluster_};
    Outcome outcome_;
};

}  // namespace

Outcome simulate(uint64_t seed, bool trace) {
    return Simulation(seed, trace).run();
}

}  // namespace drover::sim
