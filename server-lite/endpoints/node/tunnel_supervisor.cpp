// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/node/tunnel_supervisor.h"

#include "base/clock.h"
#include "proto/cluster/access.pb.h"
#include "server-lite/rpc/endpoints.h"

namespace drover::server {

void TunnelSupervisor::ensure_running() {
    schedule_sweep();
    if (!watching_shutdown_.exchange(true)) watch_shutdown();
}

void TunnelSupervisor::schedule_sweep() {
    if (sweep_scheduled_.exchange(true)) return;
    const auto& replica = endpoints_.replica();
    replica.timers.schedule(replica.runtime.mono_now() + kSecond,
                            [this] { endpoints_.replica().pool.post([this] { sweep(); }); });
}

// RpcRouter retries the calls that fail here on the next leader.
void TunnelSupervisor::sweep() {
    if (endpoints_.replica().log().standing().role == raft::Role::Leader)
        relay_.expire();
    else
        relay_.fail_all(no_leader_error());
    sweep_scheduled_ = false;
    if (!relay_.empty()) schedule_sweep();
}

// The RPC listener cannot stop while calls are blocked, and Endpoints::stop() fails only the queries that it
// runs itself. This keeps one such query open, which no change of the state can wake.
void TunnelSupervisor::watch_shutdown() {
    cluster::JudgeRequest request;
    request.set_right("open");
    request.mutable_query()->set_min_index(UINT64_MAX);
    const auto ended = [this](const Result<std::unique_ptr<Endpoints::Message>>& result) {
        if (result) return watch_shutdown();
        watching_shutdown_ = false;  // first, so that a call that fail_all() misses starts a new query
        relay_.fail_all(result.error());
    };
    endpoints_.call(ports::cluster_method("Access.Judge"),
                    ports::share_request<cluster::JudgeRequest>(std::move(request)), ended, nullptr);
}

}  // namespace drover::server
