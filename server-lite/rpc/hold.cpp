// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/hold.h"

#include "proto/cluster/cluster.pb.h"

namespace drover::server {
namespace {

constexpr auto kAllowedOnHold = std::to_array<std::string_view>(
    {// Reads that have no query options.
     "Cluster.Leader", "Cluster.Members", "Cluster.Metrics", "Cluster.Peers", "Cluster.Stats",
     "Identities.Keys", "Job.Plan", "Job.Validate", "Operator.Progress", "Regions.List",
     // What clients need to keep their allocations running.
     "CSI.Answer", "CSI.Calls", "CSI.Claim", "CSI.Release", "Identities.Sign", "Node.Register",
     "Node.UpdateAllocs", "Node.UpdateServices", "Node.UpdateStatus", "NodeIdentities.Introduce",
     "NodeIdentities.Renew", "Restarts.TakeTurn", "Volumes.Work",
     // What servers need to form a cluster. Their workers wait on an empty queue.
     "Operator.RemovePeer", "Operator.TransferLeadership", "RootKeys.Fetch", "RootKeys.Store",
     "Scheduling.Dequeue",
     // Ending the hold, which needs a first token if Nomad ran without ACLs.
     "Access.Bootstrap", "Migration.Release", "Migration.ReturnNode"});

// A lock can expire while the servers are replaced. It must then be possible to acquire it again, or the
// workload would have no leader until the release.
bool changes_only_lock(const State& state, const cluster::VariableWriteRequest& request) {
    using Write = cluster::VariableWriteRequest;
    if (request.action() == Write::RENEW || request.action() == Write::UNLOCK) return true;
    const auto& variable = request.variable();
    const auto& ns =
        request.write().namespace_().empty() ? variable.namespace_() : request.write().namespace_();
    return request.action() == Write::LOCK && variable.items().empty() &&
           state.variables.get(pair_key(ns.empty() ? "default" : ns, variable.path()));
}

}  // namespace

Status check_hold(const State& state, const google::protobuf::MethodDescriptor& method,
                  const google::protobuf::Message& request) {
    if (!state.on_hold()) return {};
    const auto* query = method.input_type()->FindFieldByName("query");
    if (query && query->message_type() == cluster::QueryOptions::descriptor()) return {};
    if (std::ranges::count(kAllowedOnHold, method.service()->name() + "." + method.name()) != 0) return {};
    const auto* write = dynamic_cast<const cluster::VariableWriteRequest*>(&request);
    if (write && changes_only_lock(state, *write)) return {};
    return Error(Code::FailedPrecondition,
                 "the cluster is on hold while it moves from Nomad, and accepts no changes until `drover "
                 "migrate release`");
}

}  // namespace drover::server
