// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/open_log.h"

#include "base/files.h"
#include "proto/agent/config.pb.h"
#include "server-lite/log/etcd/open.h"
#include "server-lite/log/peers_file.h"
#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server {

Result<std::unique_ptr<raft::Consensus>> open_log(const ServerOptions& server, Runtime& runtime,
                                                  raft::StateMachine& fsm, raft::Network* network) {
    raft::RaftLogOptions options;
    if (!server.data_dir.empty()) options.dir = join_path(server.data_dir, "server");
    const auto& config = server.config->server();
    options.snapshot_threshold = config.raft_snapshot_threshold() > 0
                                     ? static_cast<uint64_t>(config.raft_snapshot_threshold())
                                     : server.snapshot_threshold;
    if (config.log().engine() == "etcd")
        return etcd::open(server, runtime, fsm, options.dir, options.snapshot_threshold);
    DROVER_CHECK(etcd::check_not_in_etcd(options.dir));
    if (!options.dir.empty()) DROVER_CHECK(use_peers_file(options.dir));
    options.expects_peers = config.bootstrap_expect() != 1;
    if (config.raft_trailing_logs() > 0)
        options.trailing_entries = static_cast<uint64_t>(config.raft_trailing_logs());
    options.tick_ns *= std::max<int64_t>(config.raft_multiplier(), 1);
    options.memory_bytes = server.memory.raft_log();
    options.bootstraps = config.bootstrap_expect() == 1;
    DROVER_TRY(auto log, raft::RaftLog::open(std::move(options), runtime, network, fsm));
    return std::unique_ptr<raft::Consensus>(std::move(log));
}

}  // namespace drover::server
