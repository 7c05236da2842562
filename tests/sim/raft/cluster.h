// SPDX-License-Identifier: Apache-2.0
// A simulated Raft cluster and network that checks invariants after every step. Used by the randomized
// simulation and by the scripted scenarios.
#pragma once
#include <functional>
#include <map>
#include <set>

#include "tests/sim/raft/server.h"

namespace drover::sim {

// Thrown when one of these invariants is violated:
//   election safety       one leader per term, elected by a majority; one vote per term and server
//   log matching          entries with the same index and term are equal, as are all earlier ones
//   leader completeness   a leader has every entry committed in earlier terms
//   durability            acknowledged data is on disk, and committed entries on a majority of disks;
//                         only a snapshot removes them
//   membership            the newest configuration entry applies, and a leader is a member
//   state machine safety  all servers have the same state at the same index
//   linearizable reads    a read sees everything committed before it began
//   monotonic state       a server whose state has gone backwards reports it as outdated
//   read liveness         every read gets a response, unless its server crashes
struct Violation : std::runtime_error {
    using std::runtime_error::runtime_error;
};

// lists the members' IDs, with "-" after each learner
std::string names(const server::raft::Members& members);
size_t voters(const server::raft::Members& members);

class Cluster final : public Observer {
 public:
    using Link = std::pair<server::raft::ServerId, server::raft::ServerId>;  // from, to

    // `deliver` models the network: it passes a message to receive() now, later, twice or never.
    explicit Cluster(std::function<void(server::raft::Message)> deliver) : deliver_(std::move(deliver)) {}

    Server& add(server::raft::Options options);
    Server& at(const server::raft::ServerId& id) { return *servers_.at(id); }
    std::map<server::raft::ServerId, std::unique_ptr<Server>>& servers() { return servers_; }
    void receive(server::raft::Message message);
    void read(Server& server);
    void crash(Server& server, size_t parts = 0);
    void roll_back(Server& server, Disk copy);  // crashes the server, and replaces its disk with `copy`
    std::string describe() const;
    void check(Server& server);  // call after each step of a server

    std::set<Link> cut;  // blocked links, each in one direction
    bool connected(const server::raft::ServerId& from, const server::raft::ServerId& to) const {
        return cut.empty() || !cut.contains({from, to});
    }
    uint64_t committed() const { return committed_; }
    const server::raft::Members& members() const { return members_; }  // the last committed configuration
    // Returns true if the cluster has had at least three voters at every log index from `index` on.
    bool redundant_since(uint64_t index) const { return index > last_without_redundancy_; }
    // the log index at which the last successful read was served
    uint64_t read_index() const { return read_index_; }
    size_t reads_open() const { return reads_.size(); }
    size_t reads_answered() const { return reads_answered_; }
    size_t reads_refused() const { return reads_refused_; }

    void sent(server::raft::Message message) override;
    void stored(const server::raft::LogEntry& entry, uint64_t prev_term) override;
    void removed(const server::raft::ServerId& id, const server::raft::LogEntry& entry) override;
    void applied(const server::raft::ServerId& id, const Machine& machine) override;
    void answered(const server::raft::ServerId& id, const server::raft::ReadResult& answer) override;

 private:
    void check_message(const server::raft::Message& message);
    void check_elected(const Server& server);
    void check_committed(const Server& server);
    struct Commit {
        uint64_t term = 0;  // the entry's term
        uint64_t by = 0;    // the term in which a leader committed it
    };
    std::function<void(server::raft::Message)> deliver_;
    std::map<server::raft::ServerId, std::unique_ptr<Server>> servers_;
    std::map<uint64_t, server::raft::ServerId> leaders_;
    std::map<std::pair<uint64_t, server::raft::ServerId>, server::raft::ServerId>
        votes_;                                       // by term and voter
    std::set<std::pair<uint64_t, Link>> votes_cast_;  // all votes, even those erased by a disk rollback
    std::map<std::pair<uint64_t, uint64_t>, std::pair<uint64_t, std::string>> entries_;
    std::vector<Commit> commits_{{}};  // by index
    std::vector<uint64_t> sums_{0};
    uint64_t committed_ = 0;
    uint64_t last_without_redundancy_ = 0;
    server::raft::Members members_;
    struct Read {
        const Server* asked = nullptr;
        uint64_t committed = 0;  // the commit index when the read began
    };
    std::map<uint64_t, Read> reads_;  // pending reads, by the ticket number that identifies each
    uint64_t tickets_ = 0, read_index_ = 0;
    size_t reads_answered_ = 0, reads_refused_ = 0;
};

}  // namespace drover::sim
