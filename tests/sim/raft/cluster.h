// SPDX-License-Identifier: Apache-2.0
// Simulated servers, the network between them, and what must hold at every step whatever happens to them.
// Used by the simulation, which does everything by chance, and by the scenarios, which do one thing after the
// other.
#pragma once
#include <functional>
#include <map>
#include <set>

#include "tests/sim/raft/server.h"

namespace drover::sim {

// Throws Violation, with what was seen, when a promise of Raft is broken:
//   election safety        one leader a term, with the votes of a majority; one vote a term and server
//   log matching           entries of one index and term are the same, and so are those before them
//   leader completeness    a leader has all that was committed in older terms
//   durability             what a server promises is on its disk, what is committed on a majority of them;
//                          it is removed from none, but for a snapshot
//   membership             the members are those of the newest entry about them, and a leader is one of them
//   state machine safety   the same state at the same index everywhere
//   linearizable reads     a read sees what was committed before it began
//   monotonic state        a server whose state is older than it once was reports it as outdated
//   answers                every read is answered, unless its server crashes
struct Violation : std::runtime_error {
    using std::runtime_error::runtime_error;
};

std::string names(const server::raft::Members& members);  // learners end in "-"
size_t voters(const server::raft::Members& members);

class Cluster final : public Observer {
 public:
    using Link = std::pair<server::raft::ServerId, server::raft::ServerId>;  // from, to

    // `deliver` takes a message on its way: it gives it to receive() now, later, twice or never.
    explicit Cluster(std::function<void(server::raft::Message)> deliver) : deliver_(std::move(deliver)) {}

    Server& add(server::raft::Options options);
    Server& at(const server::raft::ServerId& id) { return *servers_.at(id); }
    std::map<server::raft::ServerId, std::unique_ptr<Server>>& servers() { return servers_; }
    void receive(server::raft::Message message);
    void read(Server& server);
    void crash(Server& server, size_t parts = 0);
    void roll_back(Server& server, Disk copy);  // crashes it, and replaces its disk
    std::string describe() const;
    void check(Server& server);  // after each thing that a server does

    std::set<Link> cut;  // one way each
    bool connected(const server::raft::ServerId& from, const server::raft::ServerId& to) const {
        return cut.empty() || !cut.contains({from, to});
    }
    uint64_t committed() const { return committed_; }
    const server::raft::Members& members() const { return members_; }  // the newest that are committed
    // Whether the cluster has had at least three voters from that index on.
    bool redundant_since(uint64_t index) const { return index > last_without_redundancy_; }
    uint64_t read_index() const { return read_index_; }  // of the newest answer
    size_t reads_open() const { return reads_.size(); }
    size_t reads_answered() const { return reads_answered_; }
    size_t reads_refused() const { return reads_refused_; }

    void sent(server::raft::Message message) override;
    void stored(const server::raft::LogEntry& entry, uint64_t prev_term) override;
    void removed(const server::raft::ServerId& id, const server::raft::LogEntry& entry) override;
    void applied(const server::raft::ServerId& id, const Machine& machine) override;
    void answered(const server::raft::ServerId& id, const server::raft::ReadAnswer& answer) override;

 private:
    void check_promise(const server::raft::Message& message);
    void check_elected(const Server& server);
    void check_committed(const Server& server);
    struct Commit {
        uint64_t term = 0;  // of the entry
        uint64_t by = 0;    // the term in which a leader committed it
    };
    std::function<void(server::raft::Message)> deliver_;
    std::map<server::raft::ServerId, std::unique_ptr<Server>> servers_;
    std::map<uint64_t, server::raft::ServerId> leaders_;
    std::map<std::pair<uint64_t, server::raft::ServerId>, server::raft::ServerId>
        votes_;                                       // by term and voter
    std::set<std::pair<uint64_t, Link>> votes_cast_;  // including those that a rollback erased
    std::map<std::pair<uint64_t, uint64_t>, std::pair<uint64_t, std::string>> entries_;
    std::vector<Commit> commits_{{}};  // by index
    std::vector<uint64_t> sums_{0};
    uint64_t committed_ = 0;
    uint64_t last_without_redundancy_ = 0;
    server::raft::Members members_;
    struct Read {
        const Server* asked = nullptr;
        uint64_t committed = 0;  // when it began
    };
    std::map<uint64_t, Read> reads_;  // by ticket
    uint64_t tickets_ = 0, read_index_ = 0;
    size_t reads_answered_ = 0, reads_refused_ = 0;
};

}  // namespace drover::sim
