// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/open.h"

#include "base/files.h"
#include "proto/agent/config.pb.h"
#include "server-lite/log/etcd/etcd_log.h"
#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server::etcd {
namespace {

struct IgnoredLeadership final : raft::Leadership {
    void begin(uint64_t /*term*/) override {}
    void end() override {}
};

// Replays the local Raft log into `fsm`, from which etcd is then seeded. The log is started briefly, because
// a single server learns its commit index only by becoming leader.
Status migrate_from_raft(Runtime& runtime, raft::StateMachine& fsm, const std::string& dir,
                         EtcdLogOptions& options) {
    raft::RaftLogOptions before;
    before.dir = dir;
    DROVER_TRY(const auto log, raft::RaftLog::open(std::move(before), runtime, nullptr, fsm));
    if (const auto servers = log->peers().size(); servers > 1)
        return make_error(Code::FailedPrecondition,
                          "{} is the log of {} servers, and this copy may be incomplete: remove the other "
                          "servers before migrating to etcd",
                          dir, servers);
    if (log->peers().empty()) return {};
    IgnoredLeadership leadership;
    log->start(log->peers()[0].address, leadership);
    const auto standing = log->standing();
    log->stop();
    if (standing.role != raft::Role::Leader)
        return make_error(Code::Unavailable, "{}: the server did not become the leader of its local Raft log",
                          dir);
    options.id = standing.id;
    options.index = standing.applied_index;
    options.term = standing.term;
    return {};
}

ConnectionOptions connection_options(const agentconfig::ServerLog& config) {
    return {.endpoints = {config.endpoints().begin(), config.endpoints().end()},
            .ca_file = config.ca_file(),
            .cert_file = config.cert_file(),
            .key_file = config.key_file(),
            .username = config.username(),
            .password = config.password()};
}

}  // namespace

Status check_config(const agentconfig::Server& config) {
    DROVER_CHECK(Client::open(connection_options(config.log())));
    return {};
}

Result<std::unique_ptr<raft::Consensus>> open(const ServerOptions& server, Runtime& runtime,
                                              raft::StateMachine& fsm, const std::string& dir,
                                              uint64_t snapshot_threshold) {
    const auto& config = server.config->server().log();
    EtcdLogOptions options;
    options.client = connection_options(config);
    options.prefix = config.prefix().empty() ? "/drover" : config.prefix();
    while (options.prefix.ends_with('/')) options.prefix.pop_back();
    options.prefix += "/" + server.config->region();
    options.dir = dir;
    options.snapshot_threshold = snapshot_threshold;
    if (!dir.empty() && !EtcdLog::used(dir) && path_exists(join_path(dir, "raft.db")))
        DROVER_CHECK(migrate_from_raft(runtime, fsm, dir, options));
    options.may_bootstrap = server.config->server().bootstrap_expect() > 0 || !options.id.empty();
    DROVER_TRY(auto log, EtcdLog::open(std::move(options), runtime, fsm));
    return std::unique_ptr<raft::Consensus>(std::move(log));
}

Status check_not_in_etcd(const std::string& dir) {
    if (!EtcdLog::used(dir)) return {};
    return make_error(Code::FailedPrecondition,
                      "the log of this server is in etcd: expected engine = \"etcd\" in server {{ log {{ }} "
                      "}}. If you remove {}/etcd, the server starts empty or from its old Raft log",
                      dir);
}

}  // namespace drover::server::etcd
