// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/federation_watcher.h"

#include <algorithm>

#include "base/host_port.h"
#include "proto/cluster/regions.pb.h"
#include "server-lite/ca/federation.h"
#include "server-lite/ca/stored_ca.h"
#include "tls/join_token.h"

namespace drover::server {

constexpr int64_t kFederationPollNs = 3 * kSecond;
constexpr size_t kSharedRemovalsMax = 256;

Result<cluster::FederatedRegion> describe_region(const Replica& replica, const Membership& membership) {
    const auto state = replica.store.snapshot();
    const auto ca = state->cluster_ca.get("");
    if (!ca)
        return make_error(Code::NotFound,
                          "region {:?} has no CA, because it was not created by `drover cluster init`",
                          replica.region);
    cluster::FederatedRegion region;
    region.set_name(replica.region);
    region.set_cluster_id(state->cluster_id);
    region.set_trust_bundle(trust_bundle(*ca, replica.runtime.unix_now()));
    const auto servers = membership.servers();
    for (const auto& member : servers.members())
        if (member.status() != "left")
            region.add_gossip_addresses(join_host_port(member.addr(), member.port()));
    auto removed = state->removed_machines.in(RemovedMachines::ByRole, tls::kServerRole);
    std::ranges::sort(removed, std::greater(), [](const auto& server) { return server->remove_time(); });
    removed.resize(std::min(removed.size(), kSharedRemovalsMax));
    for (const auto& server : removed) *region.add_removed_servers() = *server;
    return region;
}

void FederationWatcher::begin(const State& state) {
    if (!state.cluster_ca.empty() && !std::exchange(started_, true))
        term_.after(kFederationPollNs, [this] { poll_all(); });
}

std::map<std::string, std::string> FederationWatcher::errors() const {
    std::map<std::string, std::string> found;
    const std::lock_guard lock(mutex_);
    for (const auto& [region, last] : polls_)
        if (!last.error.empty()) found[region] = last.error;
    return found;
}

void FederationWatcher::poll_all() {
    // Include regions that only share the gossip pool, so that missing trust is reported.
    const auto alive = membership_.regions();
    std::set<std::string> regions(alive.begin(), alive.end());
    if (const auto federation = replica_.store.snapshot()->federation.get(""))
        for (const auto& region : federation->regions()) regions.insert(region.name());
    regions.erase(replica_.region);
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(polls_, [&](const auto& entry) { return !regions.contains(entry.first); });
    }
    if (auto* port = cluster_.load())
        for (const auto& region : regions) poll(*port, region);
    term_.after(kFederationPollNs, [this] { poll_all(); });
}

void FederationWatcher::poll(ports::ClusterPort& port, const std::string& region) {
    {
        const std::lock_guard lock(mutex_);
        if (std::exchange(polls_[region].in_flight, true)) return;
    }
    cluster::ListRequest request;
    request.mutable_query()->set_region(region);
    ports::call<cluster::FederatedRegions>(
        port, "Regions.Describe", std::move(request),
        [this, self = term_.shared_from_this(), region](const Result<cluster::FederatedRegions>& response) {
            term_.post([this, region, response] {
                const auto updated = update(region, response);
                const std::lock_guard lock(mutex_);
                polls_[region] = {false, updated ? "" : updated.error().message()};
            });
        });
}

Status FederationWatcher::update(const std::string& region,
                                 const Result<cluster::FederatedRegions>& response) {
    const auto before = stored_federation(*replica_.store.snapshot());
    if (std::ranges::none_of(before.regions(), [&](const auto& known) { return known.name() == region; })) {
        // Any answer shows that the operator has set up trust in another way.
        if (response || response.error().code() != Code::Unknown) return {};
        return make_error(Code::Unknown, "it was joined without `drover cluster federate`: {}",
                          response.error().message());
    }
    if (!response) return response.error();
    const auto& regions = response->regions();
    auto next = before;
    if (before.authoritative_region() == region) {
        DROVER_CHECK(adopt_regions(next, replica_.region, regions));
    } else if (before.authoritative_region() == replica_.region && !regions.empty() &&
               regions[0].name() == region) {
        DROVER_CHECK(put_region(next, regions[0]));
    }
    if (next.SerializeAsString() == before.SerializeAsString()) return {};
    cmd::Command command;
    *command.mutable_enrollment_change()->mutable_set_federation()->mutable_federation() = std::move(next);
    term_.propose(std::move(command), [](const Result<uint64_t>&) {});  // the next poll retries
    return {};
}

}  // namespace drover::server
