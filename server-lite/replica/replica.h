// SPDX-License-Identifier: Apache-2.0
// A handle to this server's copy of the replicated state, through which components read and propose changes.
// It also carries the immutable configuration and the executors. Components take every other dependency as an
// explicit argument. Thread-safe.
#pragma once
#include <atomic>
#include <mutex>

#include "proto/raft/command.pb.h"
#include "server-lite/log/consensus.h"
#include "server-lite/options.h"
#include "server-lite/runtime/runtime.h"
#include "server-lite/state/state_store.h"

namespace drover::server {

class ProposalCache;
class ServerMetrics;

// Returns the error for a request that needs the leader. RpcRouter retries such requests.
Error no_leader_error();

class Replica {
 public:
    using CommandCheck = std::function<Status(const cmd::Command&)>;

    // `options` must have its runtime and TLS set. `check` can reject a command before it is proposed.
    Replica(const ServerOptions& options, StateStore& store, ProposalCache& proposals, TimerQueue& timers,
            WorkPool& pool, ServerMetrics& metrics, CommandCheck check);
    void attach(raft::Consensus& log) { log_ = &log; }  // call once, before anything uses the log

    // Timestamps `command` and appends it to the log. See Consensus::propose() for `done` and `term`, except
    // that `done` receives the state's index, which can exceed the log's after a snapshot restore.
    void propose(cmd::Command command, raft::Consensus::Done done, uint64_t term = 0);
    Status check(const cmd::Command& command) const { return check_(command); }  // as propose() does
    raft::Consensus& log() const { return *log_; }
    Status health() const;  // Unavailable if there is no leader or the log is not being applied
    bool rollback_pending(const raft::Standing& standing) const;  // see state/restore.h
    // Like that, for a state that is current. A rollback that is not pending now never becomes so, for
    // example when an upgrade raises the feature level.
    bool confirm_rollback() const;

    // Returns the region that the configuration or `cluster federate` made authoritative, or "" if there is
    // none.
    std::string authoritative_region() const;
    bool is_authoritative() const;  // also true if no region is

    void set_bound_address(std::string address);
    std::string bound_address() const;                  // empty if the server has no RPC listener
    std::string rpc_address() const;                    // the address advertised to clients and peers
    std::string leader_address() const;                 // empty if unknown
    std::vector<std::string> server_addresses() const;  // includes this server
    // Returns a channel to another server of the region. Its calls need a CancelToken.
    std::shared_ptr<ports::ClusterPort> connect(const std::string& address) const;

    const ServerOptions& options;
    const agentconfig::Server& config;
    const std::string& region;
    Runtime& runtime;
    TimerQueue& timers;
    WorkPool& pool;  // runs writes and the leader's background work
    StateStore& store;

 private:
    ProposalCache& proposals_;
    ServerMetrics& metrics_;
    const CommandCheck check_;
    raft::Consensus* log_ = nullptr;
    mutable std::atomic<int64_t> dismissed_rollback_ = 0;
    mutable std::mutex mutex_;  // guards bound_address_
    std::string bound_address_;
};

}  // namespace drover::server
