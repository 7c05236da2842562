// SPDX-License-Identifier: Apache-2.0
#include "daemon/join/probe.h"

#include <future>

#include "agent/link/remote_cluster.h"
#include "base/clock.h"
#include "base/strings.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::daemon {
namespace {

constexpr int64_t kProbeTimeoutNs = 10 * kSecond;
constexpr std::chrono::milliseconds kProbeCancelPoll(100);

using PeersFuture = std::future<Result<cluster::PeersResponse>>;

PeersFuture request_peers(agent::RemoteCluster& server, const std::string& region) {
    const auto promise = std::make_shared<std::promise<Result<cluster::PeersResponse>>>();
    auto future = promise->get_future();
    cluster::StatusRequest request;
    request.set_region(region);
    ports::call<cluster::PeersResponse>(
        server, "Cluster.Peers", std::move(request),
        [promise](Result<cluster::PeersResponse> response) { promise->set_value(std::move(response)); });
    return future;
}

struct ServerProbe {
    std::string address;
    std::unique_ptr<agent::RemoteCluster> server;
    PeersFuture wanted_region, own_region;

    Result<std::vector<std::string>> wait(int64_t deadline, const http::Canceller& canceller) {
        for (const auto* future : {&wanted_region, &own_region})
            while (future->wait_for(kProbeCancelPoll) != std::future_status::ready)
                if (canceller.cancelled() || mono_now() > deadline)
                    return make_error(Code::Unavailable, "{} did not respond", address);
        DROVER_TRY(const auto wanted, wanted_region.get());
        DROVER_TRY(const auto own, own_region.get());
        std::vector<std::string> found(wanted.addresses().begin(), wanted.addresses().end());
        // Prefer the probed address, since the advertised one may be unreachable from here.
        if (std::equal(found.begin(), found.end(), own.addresses().begin(), own.addresses().end()))
            found.insert(found.begin(), address);
        if (found.empty())
            return make_error(Code::Unavailable, "{} reported no servers in the region", address);
        return found;
    }
};

}  // namespace

Result<std::vector<std::string>> probe_servers(const std::vector<std::string>& addresses,
                                               const std::shared_ptr<const ports::ClusterTls>& tls,
                                               const std::string& region, const http::Canceller& canceller) {
    std::vector<std::string> servers, errors;
    std::vector<ServerProbe> probes;
    for (const auto& address : addresses) {
        auto server = agent::RemoteCluster::create({address}, tls, region);
        if (!server) {
            errors.push_back(server.error().message());
            continue;
        }
        auto& remote = **server;
        probes.push_back(
            {address, std::move(*server), request_peers(remote, region), request_peers(remote, "")});
    }
    const int64_t deadline = mono_now() + kProbeTimeoutNs;
    for (auto& probe : probes) {
        const auto found = probe.wait(deadline, canceller);
        if (!found) {
            errors.push_back(found.error().message());
            continue;
        }
        for (const auto& address : *found)
            if (std::ranges::count(servers, address) == 0) servers.push_back(address);
    }
    if (servers.empty()) return Error(Code::Unavailable, join(errors, "; "));
    return servers;
}

}  // namespace drover::daemon
