// SPDX-License-Identifier: Apache-2.0
// The built-in Raft engine, for one server or many. One thread drives the algorithm (raft/core.h), storage
// (RaftStore), transport (Network) and state machine, and batches all queued proposals into one write. Public
// methods post events to that thread.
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
    uint64_t trailing_entries = 10'240;  // kept after a snapshot, for servers that lag slightly
    // Whether an empty log starts a single-server cluster. Otherwise it waits for bootstrap() or a leader.
    bool bootstraps = true;
    int64_t tick_ns = 50'000'000;  // the election timeout is 10 to 20 ticks
    // A hook that runs before entries or a vote are written. Simulations use it to delay or fail the write.
    std::function<Status()> before_write = {};
    bool expects_peers = false;          // the configuration says that this server is one of several
    uint64_t memory_bytes = UINT64_MAX;  // a snapshot is due when the entries in memory exceed this
};

class RaftLog final : public Consensus {
 public:
    // `network` may be null for a single server. It and `machine` must outlive the log.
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
    static constexpr size_t kSendersMax = 1000;
    struct Waiting {
        uint64_t term = 0;
        Done done;
    };
    struct Sender {
        std::string address;
        int64_t last_seen = 0;
    };
    RaftLog(RaftLogOptions options, Runtime& runtime, Network* network, StateMachine& machine);
    Status open_core(Stored stored);
    Status bootstrap_log(Members members);
    bool alone() const;
    bool leads_alone() const;

    // These methods run on the event loop `thread_`, or before it starts.
    void schedule_tick();
    int64_t turn();
    void work(bool flush = false);
    void receive(const std::string& address, Message message);
    void send(std::vector<Message>& messages);
    bool write();
    Status store_todo();
    void sync_watermark_later();
    void report_recovery();
    Status apply();
    void answer(const Entry& entry, Status result);
    void answer_reads();
    void update_leadership();
    void end_term();
    void fail(const Error& error);
    void propose_members(Members members, Done done);
    void wait_for(Result<uint64_t> index, Done done);
    void publish();
    // Defined in raft_snapshots.cpp.
    size_t log_bytes_max() const;
    bool snapshot_due() const;
    void maybe_snapshot();
    void compact_in_memory();
    bool fill_chunk(InstallSnapshot& chunk);
    void verify_snapshot();
    bool accept_incoming_snapshot();
    // Defined in raft_addresses.cpp.
    Status check_sender(const std::string& address, const Message& message);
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

    mutable std::mutex mutex_;  // guards standing_ and peers_
    Standing standing_;
    std::vector<Peer> peers_;

    // The remaining members need no lock: they belong to the event loop `thread_`.
    std::unique_ptr<RaftStore> store_;
    std::optional<RaftCore> core_;
    std::optional<Ready> todo_;  // the Ready in progress; stays set while the disk is full
    bool full_ = false;          // the disk is full, and that has been logged
    bool tick_scheduled_ = false;
    Peer self_;
    std::map<ServerId, Sender> senders_;
    std::set<std::string> refused_;  // rejected senders that have been logged
    uint64_t applied_ = 0;
    int64_t flush_at_ = 0;                 // when to flush deferred messages; 0 if there are none
    uint64_t last_seen_ = 0;               // the last log index at the previous turn()
    uint64_t leading_ = 0;                 // the term while this server leads, else 0
    int64_t contact_ = 0;                  // time of the last message from the leader
    std::map<uint64_t, Waiting> waiting_;  // by the entry's index
    uint64_t tickets_ = 0;
    // Pending reads, by the ticket number passed to RaftCore::read().
    std::map<uint64_t, Done> reads_;
    // Reads that wait for the state machine to catch up, keyed by the log index that it must reach.
    std::multimap<uint64_t, Done> ready_reads_;
    std::optional<std::pair<ServerId, Done>> transfer_;
    int64_t rolled_back_at_ = 0;                // see Standing
    bool recovering_ = false;                   // the recovery state that was last logged
    int64_t report_at_ = 0;                     // when to log unreachable voters
    std::atomic<bool> sync_scheduled_ = false;  // a sync of the watermark file is pending
    bool snapshot_running_ = false;             // a snapshot is being written or verified
    bool snapshot_damaged_ = false;
    int64_t snapshot_retry_at_ = 0;
    uint64_t snapshot_tried_ = 0;
    uint64_t snapshot_bytes_ = 0;  // size of the snapshot file
    uint64_t applied_bytes_ = 0;   // size of the commands applied since the last snapshot
};

}  // namespace drover::server::raft
