// SPDX-License-Identifier: Apache-2.0
// RaftLog: drover's own Raft, for one server as for many. One thread runs the consensus core (raft/core.h)
// with its disk (RaftStore), the other servers (Network) and the state machine; all proposals that wait
// become one write. Calls from outside are events for that thread.
#pragma once
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "server-lite/log/log_thread.h"
#include "server-lite/log/raft/core.h"
#include "server-lite/log/raft_io/network.h"
#include "server-lite/log/raft_io/raft_store.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server::raft {

struct RaftLogOptions {
    std::string dir;                     // empty: in memory
    uint64_t snapshot_threshold = 8192;  // applied entries between two snapshots
    uint64_t trailing_entries = 10'240;  // kept behind one, for servers that are a little late
    // A new log is that of a cluster of one; else it waits for bootstrap() or a leader.
    bool bootstraps = true;
    int64_t tick_ns = 50'000'000;  // a follower misses its leader after 10 to 20 of them
    // Simulations let time pass here before entries or a vote are written, or fail that write.
    std::function<Status()> before_write = {};
    bool expects_peers = false;  // the configuration says that this server is one of several
};

class RaftLog final : public Consensus {
 public:
    // `network`: how to reach others; null: there are none. It and `machine` outlive the log.
    static Result<std::unique_ptr<RaftLog>> open(RaftLogOptions options, Runtime& runtime, Network* network,
                                                 StateMachine& machine);
    ~RaftLog() override;

    void start(std::string address, Leadership& leadership) override;
    void stop() override;
    void propose(std::string command, uint64_t term, Done done) override;
    void barrier(Done done) override;
    Standing standing() const override;
    std::vector<Peer> peers() const override;
    void suggest_addresses(const std::vector<Peer>& servers) override;
    void bootstrap(std::vector<Peer> peers, Done done) override;
    void set_peer(Peer peer, Done done) override;
    void remove_peer(std::string id, Done done) override;
    void transfer(std::string id, Done done) override;

 private:
    static constexpr std::string_view kRaftComponent = "server.raft";
    static constexpr size_t kSpeakersMax = 1000;
    struct Waiting {
        uint64_t term = 0;
        Done done;
    };
    struct Speaker {
        std::string address;
        int64_t heard = 0;
    };
    RaftLog(RaftLogOptions options, Runtime& runtime, Network* network, StateMachine& machine);
    Status open_core(Stored stored);
    Status found(Members members);
    bool alone() const;
    bool leads_alone() const;

    // On the thread of the log, or before it begins.
    void schedule_tick();
    int64_t turn();
    void work(bool news = false);
    void receive(const std::string& address, Message message);
    void send(std::vector<Message>& messages);
    bool write();
    Status store_todo();
    void sync_watermark_later();
    void report_recovery();
    Status apply();
    void answer(const Entry& entry, Status result);
    void answer_reads();
    void follow_leadership();
    void end_term();
    void give_up(const Error& error);
    void propose_members(Members members, Done done);
    void wait_for(Result<uint64_t> index, Done done);
    void publish();
    // raft_snapshots.cpp
    size_t log_bytes_max() const;
    bool snapshot_due() const;
    void maybe_snapshot();
    void forget();
    bool fill_piece(InstallSnapshot& piece);
    void verify_snapshot();
    bool accept_incoming_snapshot();
    // raft_addresses.cpp
    Status believe(const std::string& address, const Message& message);
    bool silent(const ServerId& id) const;
    void report_unreachable();
    Peer peer(const ServerId& id) const;

    const RaftLogOptions options_;
    Runtime& runtime_;
    Network* const network_;
    StateMachine& machine_;
    Leadership* leadership_ = nullptr;
    LogThread thread_;
    const std::unique_ptr<WorkPool> snapshotter_;  // one thread
    const std::unique_ptr<TimerQueue> timers_;

    mutable std::mutex mutex_;  // of the two below
    Standing standing_;
    std::vector<Peer> peers_;

    // The thread's own.
    std::unique_ptr<RaftStore> store_;
    std::optional<Core> core_;
    std::optional<Ready> todo_;  // asked for and not done: the disk had no room
    bool full_ = false;          // and this has been logged
    bool ticks_ = false;         // a timer is set
    Peer self_;
    std::map<ServerId, Speaker> speakers_;
    std::set<std::string> refused_;  // has been logged
    uint64_t applied_ = 0;
    int64_t tell_at_ = 0;                  // that something is committed, unless entries do; 0: all know it
    uint64_t last_seen_ = 0;               // the log's last index at the turn before
    uint64_t leading_ = 0;                 // the term between begin() and end()
    int64_t contact_ = 0;                  // when the leader was heard of last
    std::map<uint64_t, Waiting> waiting_;  // by the entry's index
    uint64_t tickets_ = 0;
    std::map<uint64_t, Done> reads_;             // by ticket
    std::multimap<uint64_t, Done> ready_reads_;  // by the index that must be applied
    std::optional<std::pair<ServerId, Done>> transfer_;
    bool recovering_ = false;                   // as last logged
    int64_t report_at_ = 0;                     // when to log unreachable voters
    std::atomic<bool> sync_scheduled_ = false;  // of the watermark; cleared by the snapshotter
    bool snapshot_running_ = false;             // one is being written or verified
    bool snapshot_damaged_ = false;
    int64_t snapshot_retry_at_ = 0;
    uint64_t snapshot_tried_ = 0;
    uint64_t snapshot_bytes_ = 0;  // of the file
    uint64_t applied_bytes_ = 0;   // of the commands since that state was taken
};

}  // namespace drover::server::raft
