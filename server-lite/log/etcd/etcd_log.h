// SPDX-License-Identifier: Apache-2.0
// EtcdLog: the log of a cluster whose operator runs etcd already. Servers keep nothing but their name: etcd
// has the entries, the newest snapshot and who leads (README.md lists the keys). Made by open_log.
//
// One thread does all that is asked of etcd and of the state machine. It leads as long as etcd has the key
// `leader` as this server wrote it; each transaction of a leader demands that, so one that slept, or was cut
// off, changes nothing. A transaction whose answer was lost is made again: it demands that its record does
// not exist yet.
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
    ClientOptions client;
    std::string prefix;                  // of all keys. Servers that share etcd and prefix are one cluster
    std::string dir;                     // here the server remembers its name; empty: nowhere
    uint64_t snapshot_threshold = 8192;  // applied entries between two snapshots
    int64_t patience_ns = 10 * kSecond;  // that open() has when etcd does not answer
    bool may_bootstrap = true;           // false: open() fails if etcd has no cluster

    // Of a server that had a log of its own until now: whose state the machine has, and up to where. An etcd
    // without a cluster begins with it; one that has a cluster is refused.
    std::string id;
    uint64_t index = 0, term = 0;
};

class EtcdLog final : public raft::Consensus {
 public:
    static Result<std::unique_ptr<EtcdLog>> open(EtcdLogOptions options, Runtime& runtime,
                                                 raft::StateMachine& machine);
    // Whether the server of this directory has its log in etcd.
    static bool used(const std::string& dir);
    ~EtcdLog() override;

    void start(std::string address, raft::Leadership& leadership) override;
    void stop() override;
    void propose(std::string command, uint64_t term, Done done) override;
    void barrier(Done done) override;
    raft::Standing standing() const override;
    std::vector<raft::Peer> peers() const override;
    // Who is a member says etcd: each server, as long as it runs.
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
    // What the key of a server, or of the leader, says.
    struct Held {
        raft::Peer peer;
        std::string run;
        int64_t lease = 0;
        int64_t revision = 0;
    };
    struct Pending {
        std::string record;
        size_t commands = 0;  // of `writing_` that are in it, or a piece of them
    };
    struct Transfer {
        std::string to;
        uint64_t term = 0;  // the last before it
        Done done;
    };

    EtcdLog(EtcdLogOptions options, Runtime& runtime, raft::StateMachine& machine);

    // The thread's own, or before it begins. What follows etcd is in follow.cpp, what leads in lead.cpp.
    void work();
    int64_t rest() const;
    void end();
    Status connect();
    Status register_server();
    Error copied(const Held& other) const;
    static std::string name_file(const std::string& dir);
    static Held held(const rpc::KeyValue& key);
    static std::string value_of(const Held& server);
    void failed(const Error& why);
    void publish();

    Status load();
    Status found();
    struct Known {
        std::string id, cluster;
    };
    Result<Known> recall() const;
    Status remember() const;
    Status check_applied_index() const;
    void store_applied_index(bool throttle);
    Status catch_up();
    Status restore(const etcdlog::Snapshot& snapshot, int64_t revision);
    Status read_log(int64_t revision);
    Status take(const rpc::KeyValue& key);
    void watch();
    void end_watch();
    Status see(const rpc::Event& event);
    Status answer_reads();

    Status campaign();
    void begin_term();
    void end_term(const Error& why);
    void add(Proposal proposal);
    void next_record();
    Status write();
    void refuse(Error why);
    void answer(const etcdlog::Record& record, std::vector<Status> results);
    void hand_over(const std::string& id, Done done);
    void answer_transfer(uint64_t term);
    void maybe_snapshot();
    Result<int64_t> write_snapshot(etcdlog::Snapshot& snapshot, int64_t fence, std::optional<int64_t> forget,
                                   const std::function<Status(const raft::RecordSink&)>& writer);

    const EtcdLogOptions options_;
    const Keys keys_;
    const std::string run_;  // of this process alone
    Runtime& runtime_;
    raft::StateMachine& machine_;
    raft::Leadership* leadership_ = nullptr;
    LogThread thread_;
    // Proposals of this term; 0: none. Who asks the wrong server need not wait until etcd has answered this
    // one.
    std::atomic<uint64_t> accepts_{0};
    const std::unique_ptr<WorkPool> watcher_, snapshotter_;  // one thread each
    std::unique_ptr<Client> client_;
    std::unique_ptr<Lease> lease_;

    mutable std::mutex mutex_;  // of the two below
    raft::Standing standing_;
    std::vector<raft::Peer> peers_;

    // The thread's own.
    std::string cluster_;
    raft::Peer self_;
    int64_t rests_until_ = 0;  // after a failure
    bool said_ = false;        // and it has been logged

    uint64_t index_ = 0, term_ = 0;  // applied here
    uint64_t record_ = 0;            // the last one taken
    int64_t record_revision_ = 0;
    size_t record_hash_ = 0;
    std::string partial_;   // of a command whose end has not come yet
    size_t log_bytes_ = 0;  // since the newest snapshot
    etcdlog::Snapshot snapshot_;
    int64_t snapshot_revision_ = 0;  // 0: nothing has been read yet

    int64_t looked_ = 0;              // the revision at which all was read
    std::atomic<uint64_t> watch_{0};  // the current watch's number, or 0; also read by watcher_
    uint64_t watches_ = 0;
    std::map<std::string, Held> servers_;
    std::optional<Held> leader_;
    int64_t leader_revision_ = 0;      // what the watch says of before is old
    int64_t registered_revision_ = 0;  // 0: the others do not see this server
    std::vector<Done> reads_;

    int64_t fence_ = 0;             // the revision of `leader` while it is this one; else 0
    uint64_t leading_ = 0;          // the term between begin() and end()
    std::deque<Proposal> writing_;  // and what waits behind it
    size_t writing_bytes_ = 0;
    size_t written_ = 0;              // bytes of its first one
    std::optional<Pending> pending_;  // what is being written, until that is known to be done
    bool uncertain_ = false;          // it may be
    bool refused_ = false;            // etcd has no room, and this has been logged
    std::optional<Transfer> transfer_;
    bool snapshot_running_ = false;
    uint64_t snapshot_tried_ = 0;
    std::optional<int64_t> reclaim_at_;  // set when etcd was full: the time of the next attempt at a snapshot

    uint64_t stored_index_ = 0;  // the applied index on this server's disk
    int64_t next_index_store_ = 0;
};

}  // namespace drover::server::etcd
