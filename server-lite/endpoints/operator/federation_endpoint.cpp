// SPDX-License-Identifier: Apache-2.0
// The methods of the Regions service that federate clusters, each of which has its own CA.
#include "base/error_reason.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/regions.pb.h"
#include "server-lite/ca/federation.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/federation_watcher.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/state/enrollment.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/removals.h"
#include "tls/join_token.h"

namespace drover::server {
namespace {

using cluster::FederationResponse;

template <class T>
void list_replicated(const State& state, const char* kind, FederationResponse& out) {
    state.of<T>().each([&](std::string_view key, const RowPtr<T>& row) {
        auto& object = *out.add_objects();
        object.set_kind(kind);
        if constexpr (requires { row->name(); })
            object.set_name(row->name());
        else
            object.set_name(std::string(key));
    });
}

// Lists the objects that RegionReplicator copies, except tokens.
void list_replicated_objects(const State& state, FederationResponse& out) {
    list_replicated<Namespaces>(state, "namespace", out);
    list_replicated<Quotas>(state, "quota", out);
    list_replicated<NodePools>(state, "node pool", out);
    list_replicated<AdmissionPolicies>(state, "admission policy", out);
    list_replicated<AccessPolicies>(state, "ACL policy", out);
    list_replicated<AccessRoles>(state, "ACL role", out);
    list_replicated<AuthMethods>(state, "auth method", out);
    list_replicated<BindingRules>(state, "binding rule", out);
}

void list_global_tokens(const State& state, const std::string& except, FederationResponse& out) {
    state.access_tokens.each([&](std::string_view accessor, const RowPtr<AccessTokens>& token) {
        if (!token->global() || accessor == except) return;
        auto& object = *out.add_objects();
        object.set_kind("global token");
        object.set_name(fmt::format("{} ({})", accessor, token->name()));
    });
}

// Makes this region use the authoritative region's gossip key, and joins its servers. Blocks on the network.
Status join_federation_gossip(gossip::Gossip& pool, const cluster::FederateRequest& r) {
    if (const auto previous = pool.primary_key(); previous != r.gossip_key()) {
        DROVER_CHECK(pool.keyring("install", r.gossip_key()).context("install the gossip key"));
        DROVER_CHECK(pool.keyring("use", r.gossip_key()).context("use the gossip key"));
        DROVER_CHECK(pool.keyring("remove", previous).context("remove the old gossip key"));
    }
    const auto& addresses = r.regions(0).gossip_addresses();
    DROVER_CHECK(pool.join(std::vector<std::string>(addresses.begin(), addresses.end()))
                     .context("reach the gossip port of the other region's servers"));
    return {};
}

class FederationService {
 public:
    FederationService(Replica& replica, const Membership& membership)
        : replica_(replica), membership_(membership) {}

    Result<cluster::FederatedRegions> describe() const {
        cluster::FederatedRegions out;
        DROVER_TRY(*out.add_regions(), describe_region(replica_, membership_));
        out.mutable_regions()->MergeFrom(stored_federation(*replica_.store.snapshot()).regions());
        return out;
    }

    // Checks a request and, unless it is a dry run, stores the change that prepare() makes for it.
    template <class Request>
    void handle(const Request& request, Reply<FederationResponse> done) {
        const auto state = replica_.store.snapshot();
        cmd::Command command;
        auto& change = *command.mutable_enrollment_change()->mutable_set_federation();
        *change.mutable_federation() = stored_federation(*state);
        auto response = prepare(*state, request, change);
        if (!response || request.dry_run()) return done(std::move(response));
        propose_and_reply(replica_, std::move(command), std::move(done),
                          [response](const State&, uint64_t index) {
                              auto stored = response;
                              stored->mutable_meta()->set_index(index);
                              return stored;
                          });
    }

    void remove(const cluster::DeleteByNameRequest& r, Reply<cluster::WriteMeta> done) {
        const auto before = stored_federation(*replica_.store.snapshot());
        const auto& authoritative = before.authoritative_region();
        auto command = command_for(r.write());
        auto& next = *command.mutable_enrollment_change()->mutable_set_federation()->mutable_federation();
        next.set_modify_index(before.modify_index());
        for (const auto& region : before.regions())
            if (region.name() != r.name()) *next.add_regions() = region;
        if (next.regions_size() == before.regions_size())
            return done(make_error(Code::NotFound, "region {:?} is not federated with this one", r.name()));
        if (authoritative != replica_.region && authoritative != r.name())
            return done(make_error(Code::FailedPrecondition,
                                   "remove it in the authoritative region: pass -region {}", authoritative));
        if (membership_.servers_in(r.name()))
            return done(make_error(
                Code::FailedPrecondition,
                "region {:?} has live servers: stop them, and wait until `drover server members` shows that",
                r.name()));
        if (authoritative == r.name()) next.clear_regions();
        if (!next.regions().empty()) next.set_authoritative_region(authoritative);
        replica_.propose(std::move(command), reply_with_index(std::move(done)));
    }

 private:
    Result<FederationResponse> prepare(const State& state, const cluster::AdmitRegionRequest& r,
                                       cmd::FederationChange& change) const {
        DROVER_TRY(const auto given, tls::parse_join_token(r.token()));
        const auto token = state.join_tokens.get(join_token_id(given.secret));
        if (!token || !has_secret(*token, given.secret) || token->role() != tls::kRegionRole)
            return unknown_join_token();
        DROVER_CHECK(check_usable(*token, replica_.runtime.unix_now()));
        DROVER_TRY(auto response, preview(state, replica_.region, r.joining().name()));
        change.set_join_token_id(token->id());
        change.mutable_federation()->set_authoritative_region(replica_.region);
        DROVER_CHECK(put_region(*change.mutable_federation(), r.joining()));
        if (!r.dry_run()) response.set_gossip_key(membership_.gossip()->primary_key());
        return response;
    }

    Result<FederationResponse> prepare(const State& state, const cluster::FederateRequest& r,
                                       cmd::FederationChange& change) const {
        DROVER_TRY(auto response, preview(state, r.authoritative_region(), replica_.region));
        if (replica_.authoritative_region().empty()) {
            // Replication would delete the caller's token, and lock the operator out.
            for (const auto& token : state.access_tokens.in(AccessTokens::BySecret, r.write().auth_token()))
                change.set_local_token_id(token->accessor_id());
            list_global_tokens(state, change.local_token_id(), response);
        }
        DROVER_CHECK(membership_.gossip()->keyring("list", "").context("check the gossip keys"));
        if (r.dry_run()) return response;
        change.mutable_federation()->set_authoritative_region(r.authoritative_region());
        DROVER_CHECK(adopt_regions(*change.mutable_federation(), replica_.region, r.regions()));
        DROVER_CHECK(join_federation_gossip(*membership_.gossip(), r));
        return response;
    }

    // Checks that this region can be one of the two, and describes it.
    Result<FederationResponse> preview(const State& current, const std::string& authoritative,
                                       const std::string& joining) const {
        DROVER_TRY(const auto described, describe());
        if (authoritative == joining)
            return make_error(
                Code::FailedPrecondition,
                "both clusters have the region name {:?}, expected different names: create one of "
                "them with `region` set in its configuration before `drover cluster init`",
                joining);
        if (const auto own = replica_.authoritative_region(); !own.empty() && own != authoritative)
            return make_error(
                Code::FailedPrecondition,
                "the authoritative region of {:?} is {:?}, not {:?}: create the token in that region",
                replica_.region, own, authoritative);
        if (!has(current, Feature::MachineIdentity))
            return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                              "federation needs feature level {}: upgrade the servers of region {:?}",
                              level_of(Feature::MachineIdentity), replica_.region);
        if (!membership_.gossip() || membership_.gossip()->primary_key().empty())
            return make_error(Code::FailedPrecondition,
                              "region {:?} has no encrypted gossip: set server.encrypt", replica_.region);
        FederationResponse response;
        *response.mutable_regions() = described.regions();
        list_replicated_objects(current, response);
        return response;
    }

    Replica& replica_;
    const Membership& membership_;
};

}  // namespace

void register_federation_endpoints(Endpoints& e, const Membership& membership) {
    auto& service = e.own<FederationService>(e.replica(), membership);
    const auto handle = [&service](auto request, auto done) { service.handle(*request, std::move(done)); };
    e.handle<cluster::AdmitRegionRequest, FederationResponse>({"Regions.Admit", RunOn::ReadPool}, handle);
    e.handle<cluster::FederateRequest, FederationResponse>({"Regions.Federate", RunOn::ReadPool}, handle);
    e.handle<cluster::ListRequest, cluster::FederatedRegions>(
        "Regions.Describe", [&service](auto, auto done) { done(service.describe()); });
    e.write<cluster::DeleteByNameRequest, cluster::WriteMeta>(
        "Regions.Remove", [&service](auto request, auto done) { service.remove(*request, std::move(done)); });
}

}  // namespace drover::server
