// SPDX-License-Identifier: Apache-2.0
#include "server-lite/ca/federation.h"

#include "tls/certificate.h"

namespace drover::server {
namespace {

// Together, the trust bundles must fit into an agent's CA file.
constexpr int kFederatedRegionsMax = 32;
constexpr size_t kRegionBundleBytesMax = 16u << 10;
constexpr size_t kFederatedRegionBytesMax = 64u << 10;

Status check_federated_region(const cluster::FederatedRegion& region) {
    if (region.ByteSizeLong() > kFederatedRegionBytesMax ||
        region.trust_bundle().size() > kRegionBundleBytesMax)
        return make_error(
            Code::InvalidArgument,
            "the region's description is too large: expected at most {} bytes, of which {} for its CAs",
            kFederatedRegionBytesMax, kRegionBundleBytesMax);
    if (region.name().empty() || region.cluster_id().empty())
        return Error(Code::InvalidArgument, "a region needs a Name and a ClusterID");
    // Parse two copies, because a malformed end would hide the bundle that follows it in the CA file.
    DROVER_TRY(const auto once,
               tls::read_certificates(region.trust_bundle()).context("the region's trust bundle"));
    const auto twice = tls::read_certificates(region.trust_bundle() + region.trust_bundle());
    if (twice && twice->size() == 2 * once.size()) return {};
    return Error(Code::InvalidArgument,
                 "the region's trust bundle is malformed: expected complete PEM certificates");
}

}  // namespace

cmd::StoredFederation stored_federation(const State& state) {
    const auto federation = state.federation.get("");
    return federation ? *federation : cmd::StoredFederation();
}

std::string federated_trust_bundle(const State& state) {
    std::string bundle;
    if (const auto federation = state.federation.get(""))
        for (const auto& region : federation->regions()) bundle += region.trust_bundle();
    return bundle;
}

Status put_region(cmd::StoredFederation& federation, const cluster::FederatedRegion& region) {
    DROVER_CHECK(check_federated_region(region));
    for (auto& known : *federation.mutable_regions()) {
        if (known.name() != region.name()) continue;
        if (known.cluster_id() != region.cluster_id())
            return make_error(
                Code::FailedPrecondition,
                "another cluster is federated as region {0:?}: use another name, or run `drover "
                "cluster federate -remove {0}` if that cluster is gone",
                region.name());
        known = region;
        return {};
    }
    if (federation.regions_size() >= kFederatedRegionsMax)
        return make_error(Code::FailedPrecondition, "the limit of {} federated regions is reached",
                          kFederatedRegionsMax);
    *federation.add_regions() = region;
    return {};
}

Status adopt_regions(cmd::StoredFederation& federation, const std::string& own_region,
                     const google::protobuf::RepeatedPtrField<cluster::FederatedRegion>& regions) {
    if (regions.empty() || regions[0].name() != federation.authoritative_region())
        return make_error(Code::InvalidArgument, "expected a list of regions that begins with {:?}",
                          federation.authoritative_region());
    federation.clear_regions();
    for (const auto& region : regions)
        if (region.name() != own_region) DROVER_CHECK(put_region(federation, region));
    return {};
}

}  // namespace drover::server
