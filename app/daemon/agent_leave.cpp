// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_leave.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/status.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::daemon {
namespace {

constexpr int64_t kAfterDeadlineNs = 2 * kMinute;  // for the client to end what the servers give up on

bool drained_by_operator(const model::Node& node) {
    const auto& meta = node.last_drain().meta();
    return node.last_drain().status() == "complete" &&
           (!meta.contains("message") || meta.at("message") != model::kShutdownDrainMessage);
}

bool nothing_runs(const cluster::AllocGetManyResponse& allocs, bool ignore_system_jobs) {
    return std::all_of(allocs.allocs().begin(), allocs.allocs().end(), [&](const model::Allocation& alloc) {
        return model::client_terminal(alloc) || (ignore_system_jobs && alloc.job().type() == "system");
    });
}

// True once no replacement on another node still has to fetch one of these allocations' disks.
bool disks_fetched(ports::ClusterPort& cluster, const std::string& secret,
                   const cluster::AllocGetManyResponse& allocs) {
    return std::ranges::all_of(allocs.allocs(), [&](const model::Allocation& alloc) {
        if (alloc.next_allocation().empty()) return true;
        cluster::AllocGetManyRequest request;
        request.mutable_query()->set_auth_token(secret);
        request.add_alloc_ids(alloc.id());
        const auto own = ports::call_sync<cluster::AllocGetManyResponse>(cluster, "Alloc.GetMany", request);
        return own && (own->allocs().empty() || !own->allocs(0).handover().disk_in_transit());
    });
}

}  // namespace

Status drain_node(ports::ClusterPort& cluster, const std::string& node_id, const std::string& secret,
                  const agentconfig::DrainOnShutdown& how,
                  const std::function<bool(int64_t)>& interrupted_within) {
    const int64_t deadline_ns = how.force()          ? -1
                                : how.has_deadline() ? how.deadline()
                                                     : kHour;  // -1: at once; 0: none
    cluster::NodeUpdateDrainRequest drain;
    drain.set_node_id(node_id);
    drain.mutable_write()->set_auth_token(secret);
    drain.mutable_drain_spec()->set_deadline(deadline_ns);
    drain.mutable_drain_spec()->set_ignore_system_jobs(how.ignore_system_jobs());
    (*drain.mutable_meta())["message"] = model::kShutdownDrainMessage;
    DROVER_CHECK(ports::call_sync<cluster::NodeUpdateResponse>(cluster, "Node.UpdateDrain", drain));
    const int64_t begin = mono_now();
    bool logged = false;
    while (!interrupted_within(kSecond)) {
        if (deadline_ns != 0 && mono_now() - begin > std::max<int64_t>(deadline_ns, 0) + kAfterDeadlineNs)
            return make_error(Code::DeadlineExceeded,
                              "allocations are still running or migrating {} after the deadline",
                              format_duration(kAfterDeadlineNs));
        cluster::NodeGetRequest request;
        request.set_node_id(node_id);
        request.mutable_query()->set_auth_token(secret);
        // Servers that do not answer may come back before the deadline.
        const auto node = ports::call_sync<cluster::NodeGetResponse>(cluster, "Node.Get", request);
        if (!node || !node->has_node() || node->node().has_drain_strategy()) continue;
        const auto allocs =
            ports::call_sync<cluster::AllocGetManyResponse>(cluster, "Node.Allocations", request);
        if (!allocs) continue;
        if (!nothing_runs(*allocs, how.ignore_system_jobs())) {
            // An operator's drain takes precedence, and may have left the system jobs. A failure is retried.
            if (drained_by_operator(node->node()))
                static_cast<void>(
                    ports::call_sync<cluster::NodeUpdateResponse>(cluster, "Node.UpdateDrain", drain));
            continue;
        }
        if (disks_fetched(cluster, secret, *allocs)) return {};
        if (!std::exchange(logged, true))
            log::info("agent", "waiting for replacements to fetch this node's disks");
    }
    return make_error(Code::Cancelled, "interrupted; the drain continues");
}

}  // namespace drover::daemon
