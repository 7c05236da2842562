// SPDX-License-Identifier: Apache-2.0
// The replicated log on an existing etcd cluster. etcd holds the entries, the newest snapshot and the leader
// key (README.md lists the keys); a server stores only its identity and applied index.
//
// One thread runs the log's transactions and the state machine. A server leads while the `leader` key has the
// revision at which it took over. Every write compares that revision, which fences off a paused or
// partitioned leader. A write whose response was lost is safe to retry, because it requires that its record
// does not exist yet.
#pragma once
#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "proto/etcd/log.pb.h"
#include "server-lite/log/consensus.h"
#include "server-lite/log/etcd/client.h"
#include "server-lite/log/etcd/keys.h"
#include "server-lite/log/etcd/lease.h"
#include "server-lite/log/log_thread.h"

namespace drover::server::etcd {

struct EtcdLogOptions {
    ConnectionOptions client;
    std::string prefix;                  // key prefix; servers with the same etcd and prefix form one cluster
    std::string dir;                     // where the server stores its identity; empty: not stored
    uint64_t snapshot_threshold = 8192;  // applied entries between two snapshots
    int64_t connect_timeout_ns = 10 * kSecond;  // how long open() retries an unreachable etcd
    bool may_bootstrap = true;                  // false: open() fails if etcd has no cluster

    // These are set when migrating from Raft to etcd. They give the server's ID, and the index and term that
    // its state machine has reached. That state initializes an empty etcd; an etcd that holds another cluster
    // is rejected.
    std::string id;
    uint64_t index = 0, term = 0;
};

class EtcdLog final : public raft::Consensus {
 public:
    static Result<std::unique_ptr<EtcdLog>> open(EtcdLogOptions options, Runtime& runtime,
                                                 raft::StateMachine& machine);
    // Whether the server with this data directory keeps its log in etcd.
    static bool used(const std::string& dir);
    ~EtcdLog() override;

    void start(std::string address, raft::Leadership& leadership) override;
    void stop() override;
    void propose(std::string command, uint64_t term, Done done) override;
    void barrier(Done done) override;
    raft::Standing standing() const override;
    std::vector<raft::Peer> peers() const override;
    // Membership cannot be edited: a server is a member while it holds its lease in etcd.
    void bootstrap(std::vector<raft::Peer> peers, Done done) override;
    void set_peer(raft::Peer peer, Done done) override;
    void remove_peer(std::string id, Done done) override;
    void transfer(std::string id, Done done) override;

 private:
    struct Proposal {
        std::string command;
        Done done;
    };
    static size_t weight(const Proposal& proposal) { return proposal.command.size() + sizeof proposal; }
    // The parsed value of an etcd key that registers a server or names the leader.
    struct Registration {
        raft::Peer peer;
        std::string run;
        int64_t lease = 0;
        int64_t revision = 0;
    };
    struct Pending {
        std::string record;
        size_t commands = 0;  // how many proposals from `writing_` the record holds, fully or in part
    };
    struct Transfer {
        std::string to;
        uint64_t term = 0;  // the term in which the transfer started
        Done done;
    };

    EtcdLog(EtcdLogOptions options, Runtime& runtime, raft::StateMachine& machine);

    // These methods run on the event loop `thread_`, or before it starts. Those in follow.cpp read from etcd,
    // and those in lead.cpp write to it.
    void work();
    int64_t idle_ns() const;
    void end();
    Status connect();
    Status register_server();
    Error duplicate_id_error(const Registration& other) const;
    static std::string identity_file(const std::string& dir);
    static Registration held(const rpc::KeyValue& key);
    static std::string value_of(const Registration& server);
    void handle_error(const Error& why);
    void publish();

    Status load();
    Status create_cluster();
    struct Identity {
        std::string id, cluster;
    };
    Result<Identity> read_identity() const;
    Status store_identity() const;
    Status check_applied_index();
    void store_applied_index(bool throttle);
    Status catch_up();
    Status restore(const etcdlog::Snapshot& snapshot, int64_t revision);
    Status read_log(int64_t revision);
    Status apply_record(const rpc::KeyValue& key);
    void watch();
    void end_watch();
    Status handle_event(const rpc::Event& event);
    Status answer_reads();

    Status campaign();
    void begin_term();
    void end_term(const Error& why);
    void add(Proposal proposal);
    void next_record();
    Status write();
    void fail_proposals(Error why);
    void answer(const etcdlog::Record& record, std::vector<Status> results);
    void start_transfer(const std::string& id, Done done);
    void answer_transfer(uint64_t term);
    void maybe_snapshot();
    Result<int64_t> write_snapshot(etcdlog::Snapshot& snapshot, int64_t fence,
                                   std::optional<int64_t> keep_from,
                                   const std::function<Status(const raft::RecordSink&)>& writer);

    const EtcdLogOptions options_;
    const Keys keys_;
    const std::string run_;  // random ID of this process
    Runtime& runtime_;
    raft::StateMachine& machine_;
    raft::Leadership* leadership_ = nullptr;
    LogThread thread_;
    // The term for which proposals are accepted, or 0 if none are. A follower checks it to reject a proposal
    // without waiting for `thread_`, which may be blocked on etcd.
    std::atomic<uint64_t> accepting_term_{0};
    const std::unique_ptr<WorkPool> watcher_, snapshotter_;  // one thread each
    std::unique_ptr<Client> client_;
    std::unique_ptr<Lease> lease_;

    mutable std::mutex mutex_;  // guards standing_ and peers_
    raft::Standing standing_;
    std::vector<raft::Peer> peers_;

    // The remaining members need no lock: they belong to the event loop `thread_`.
    std::string cluster_;
    raft::Peer self_;
    int64_t retry_at_ = 0;  // end of the backoff after a failure
    bool failure_logged_ = false;

    uint64_t index_ = 0, term_ = 0;  // the index and term of the last applied entry
    uint64_t record_ = 0;            // number of the last applied record
    int64_t record_revision_ = 0;
    size_t record_hash_ = 0;
    std::string partial_;   // start of a command that continues in the next record
    size_t log_bytes_ = 0;  // log size since the newest snapshot
    etcdlog::Snapshot snapshot_;
    int64_t snapshot_revision_ = 0;  // 0: nothing has been read yet

    int64_t read_revision_ = 0;  // the revision that catch_up() last read
    // The sequence number of the active etcd watch, or 0 if there is none. It is atomic because the
    // `watcher_` thread also reads it.
    std::atomic<uint64_t> watch_{0};
    uint64_t watches_ = 0;
    std::map<std::string, Registration> servers_;
    std::optional<Registration> leader_;
    int64_t leader_revision_ = 0;      // watch events for the leader key up to this revision are stale
    int64_t registered_revision_ = 0;  // etcd revision of this server's key; 0 while it is not registered
    std::vector<Done> reads_;

    int64_t fence_ = 0;             // revision of the leader key while this server holds it, else 0
    uint64_t leading_ = 0;          // the term while this server leads, else 0
    std::deque<Proposal> writing_;  // proposals in flight, then queued ones
    size_t writing_bytes_ = 0;
    size_t written_ = 0;              // bytes of the first proposal that are already stored
    std::optional<Pending> pending_;  // the record in flight, until its outcome is known
    bool uncertain_ = false;          // a write that got no response may have stored pending_ in etcd
    bool refused_ = false;            // etcd rejects writes, and that has been logged
    std::optional<Transfer> transfer_;
    bool snapshot_running_ = false;
    uint64_t snapshot_tried_ = 0;
    // If etcd has run out of space, this is the time of the next snapshot attempt. A snapshot frees space
    // because it deletes the log records that it covers.
    std::optional<int64_t> reclaim_at_;

    uint64_t stored_index_ = 0;  // the applied index on this server's disk
    int64_t next_index_store_ = 0;
    int64_t rolled_back_at_ = 0;  // see Standing
};

}  // namespace drover::server::etcd
