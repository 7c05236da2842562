// SPDX-License-Identifier: Apache-2.0
// The Identities service: signs workload identity JWTs and publishes the verification keys.
#include "base/clock.h"
#include "jwt/token.h"
#include "model/own_variables.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/identities.pb.h"
#include "server-lite/endpoints/acl/default_identities.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/signer.h"

namespace drover::server {
namespace {

using cluster::SignIdentityRequest;

// Limits the size of an identity's extra claims, so that the whole base64-encoded JWT stays under the token
// size limit.
constexpr size_t kExtraClaimsBytesMax = jwt::kTokenBytesMax / 2;

std::string cluster_or_default(const std::string& name) {
    return name.empty() ? "default" : name;
}

// An identity with its additional claims, such as the Vault role.
struct ResolvedIdentity : DefaultIdentity {
    jwt::Claims claims = jwt::Claims::object();
};

void add_claim(ResolvedIdentity& found, const char* name, const std::string& value) {
    if (!value.empty()) found.claims[name] = value;
}

std::optional<ResolvedIdentity> resolve_service_identity(const agentconfig::AgentConfig& config,
                                                         const model::TaskGroup& group,
                                                         const std::string& name) {
    const model::Service* service = nullptr;
    const auto search = [&](const auto& services) {
        for (const auto& one : services)
            if (one.name() == name) service = &one;
    };
    search(group.services());
    for (const auto& task : group.tasks()) search(task.services());
    if (!service) return std::nullopt;
    ResolvedIdentity found{default_service_identity(config, service->cluster())};
    if (service->has_identity()) found.identity = service->identity();
    add_claim(found, "consul_namespace", group.consul().namespace_());
    return found;
}

std::optional<ResolvedIdentity> resolve_task_identity(const agentconfig::AgentConfig& config,
                                                      const model::TaskGroup& group, const model::Task& task,
                                                      const std::string& name) {
    ResolvedIdentity found;
    const auto own = std::ranges::find(task.identities(), name, &model::WorkloadIdentity::name);
    const auto& vault = task.vault();
    const auto& consul = task.has_consul() ? task.consul() : group.consul();
    if (name == "default") {
        found.identity = task.identity();
    } else if (task.has_vault() && name == "vault_" + cluster_or_default(vault.cluster())) {
        found = {default_vault_identity(config, vault.cluster())};
        add_claim(found, "vault_namespace", vault.namespace_());
        add_claim(found, "vault_role", vault.role());
    } else if (name == "consul_" + cluster_or_default(consul.cluster())) {
        found = {default_task_identity(config, consul.cluster())};
        add_claim(found, "consul_namespace", consul.namespace_());
    } else if (own == task.identities().end()) {
        return std::nullopt;
    }
    if (name != "default" && own != task.identities().end()) found.identity = *own;
    return found;
}

using ClaimMap = std::map<std::string, std::string>;

// Substitutes variables such as "${job.id}". Unknown variables are kept, and substituted values are not
// expanded again.
std::string interpolate_claim(std::string_view text, const ClaimMap& variables) {
    std::string out;
    while (out.size() <= kExtraClaimsBytesMax) {
        const size_t open = text.find("${"), close = text.find('}', open);
        if (close == std::string_view::npos) break;
        const auto variable = variables.find(std::string(text.substr(open + 2, close - open - 2)));
        out += variable == variables.end() ? std::string(text.substr(0, close + 1))
                                           : std::string(text.substr(0, open)) + variable->second;
        text.remove_prefix(close + 1);
    }
    return out.append(text);
}

// Returns the variables for claim templates. `vault` is the task's vault block if the identity is for Vault.
ClaimMap claim_variables(const Replica& replica, const AllocRecord& record, const model::Node& node,
                         const std::string& task, const model::Vault* vault) {
    const auto& alloc = *record.alloc;
    const auto& job = *record.job;
    ClaimMap variables = {{"job.region", replica.region},
                          {"job.namespace", alloc.namespace_()},
                          {"job.id", job.parent_id().empty() ? alloc.job_id() : model::root_parent_id(job)},
                          {"job.node_pool", job.node_pool()},
                          {"group.name", alloc.task_group()},
                          {"task.name", task},
                          {"alloc.id", alloc.id()},
                          {"node.id", node.id()},
                          {"node.datacenter", node.datacenter()},
                          {"node.pool", node.node_pool()},
                          {"node.class", node.node_class()},
                          {"vault.cluster", vault ? cluster_or_default(vault->cluster()) : ""},
                          {"vault.namespace", vault ? vault->namespace_() : ""},
                          {"vault.role", vault ? vault->role() : ""}};
    for (const auto& [key, value] : job.meta()) variables["job.meta." + key] = value;
    return variables;
}

// Adds the extra claims that the namespace and the server configuration define. A job can opt in to its
// namespace's optional claims, but cannot define its own.
Status add_extra_claims(const Replica& replica, const State& state, const SignIdentityRequest& r,
                        const AllocRecord& record, const model::Task* task, ResolvedIdentity& found) {
    ClaimMap wanted;
    if (const auto space = state.namespaces.get(record.alloc->namespace_())) {
        for (const auto& [name, text] : space->required_extra_claims()) wanted[name] = text;
        const auto& offered = space->optional_extra_claims();
        for (const auto& name : found.identity.extra_claims())
            if (offered.contains(name)) wanted[name] = offered.at(name);
    }
    const bool for_vault =
        task && task->has_vault() && r.identity() == "vault_" + cluster_or_default(task->vault().cluster());
    for (const auto& [name, text] : found.extra_claims) wanted[name] = text;
    if (wanted.empty()) return {};
    const auto variables = claim_variables(replica, record, *state.node(r.node_id()), r.task(),
                                           for_vault ? &task->vault() : nullptr);
    size_t bytes = 0;
    for (const auto& [name, text] : wanted) {
        const auto value = interpolate_claim(text, variables);
        bytes += name.size() + value.size() + sizeof R"("":"",)" - 1;
        if (bytes > kExtraClaimsBytesMax)
            return make_error(Code::InvalidArgument,
                              "the extra claims of identity {:?} exceed the limit of {} bytes", r.identity(),
                              kExtraClaimsBytesMax);
        found.claims["extra_claims"][name] = value;
    }
    return {};
}

jwt::Claims claims_of(const Replica& replica, const SignIdentityRequest& r, const AllocRecord& record,
                      ResolvedIdentity found) {
    const auto& alloc = *record.alloc;
    const auto job_id = record.job->parent_id().empty() ? alloc.job_id() : model::root_parent_id(*record.job);
    const int64_t now = replica.runtime.unix_now() / kSecond;
    auto claims = std::move(found.claims);
    claims["nomad_namespace"] = alloc.namespace_();
    claims["nomad_job_id"] = job_id;
    claims["nomad_allocation_id"] = alloc.id();
    claims[r.task().empty() ? "nomad_service" : "nomad_task"] = r.task().empty() ? r.service() : r.task();
    claims["sub"] = fmt::format("{}:{}:{}:{}:{}:{}", replica.region, alloc.namespace_(), job_id,
                                alloc.task_group(), r.task().empty() ? r.service() : r.task(), r.identity());
    const auto& audience = found.identity.audience();
    if (audience.size() == 1)
        claims["aud"] = audience[0];
    else if (!audience.empty())
        claims["aud"] = std::vector<std::string>(audience.begin(), audience.end());
    if (!replica.config.oidc_issuer().empty()) claims["iss"] = replica.config.oidc_issuer();
    claims["jti"] = replica.runtime.new_uuid();
    claims["iat"] = claims["nbf"] = now;
    if (found.identity.ttl() > 0) claims["exp"] = now + std::max<int64_t>(found.identity.ttl() / kSecond, 1);
    return claims;
}

void sign_identity(Replica& replica, const DutyRef<Signer>& current_signer, const SignIdentityRequest& r,
                   Reply<cluster::SignIdentityResponse> done) {
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.node_id());
    if (!node) return done(make_error(Code::PermissionDenied, "the node is not registered"));
    if (auto status = check_secret(*node, r.secret_id()); !status) return done(std::move(status).error());
    const auto record = state->alloc(r.alloc_id());
    if (!record || record->alloc->node_id() != r.node_id() || model::client_terminal(*record->alloc))
        return done(
            make_error(Code::PermissionDenied, "allocation {} does not run on this node", r.alloc_id()));
    const auto* group = model::find_group(*record->job, record->alloc->task_group());
    const auto* task = group ? model::find_task(*group, r.task()) : nullptr;
    const auto& config = *replica.options.config;
    auto found = task    ? resolve_task_identity(config, *group, *task, r.identity())
                 : group ? resolve_service_identity(config, *group, r.service())
                         : std::nullopt;
    if (!found)
        return done(make_error(Code::NotFound, "job \"{}\" has no identity \"{}\" for \"{}\"",
                               record->alloc->job_id(), r.identity(),
                               r.task().empty() ? r.service() : r.task()));
    if (auto added = add_extra_claims(replica, *state, r, *record, task, *found); !added)
        return done(std::move(added).error());
    const auto signer = current_signer();
    if (!signer) return done(no_leader_error());
    const int64_t ttl_ns = std::max<int64_t>(found->identity.ttl(), 0);
    signer->active([claims = claims_of(replica, r, *record, std::move(*found)), ttl_ns,
                    done = std::move(done)](const Result<jwt::SigningKey>& key) {
        if (!key) return done(key.error());
        auto token = jwt::sign(*key, claims);
        if (!token) return done(std::move(token).error());
        cluster::SignIdentityResponse response;
        response.set_token(std::move(*token));
        response.set_life_ns(ttl_ns);
        done(std::move(response));
    });
}

}  // namespace

void register_identity_endpoints(Endpoints& e, const DutyRef<Signer>& current_signer) {
    using namespace cluster;
    auto& replica = e.replica();
    e.handle<SignIdentityRequest, SignIdentityResponse>("Identities.Sign",
                                                        bind_handler(sign_identity, replica, current_signer));
    e.handle<IdentityKeysRequest, IdentityKeysResponse>(
        "Identities.Keys", [&replica, current_signer](auto, auto done) {
            const auto respond = [&replica, done] {
                IdentityKeysResponse response;
                response.set_issuer(replica.config.oidc_issuer());
                replica.store.snapshot()->signing_keys.each(
                    [&](std::string_view, const RowPtr<SigningKeys>& each) {
                        response.add_keys(each->public_key());
                    });
                done(std::move(response));
            };
            if (replica.store.snapshot()->signing_keys.size() > 0) return respond();
            const auto signer = current_signer();
            if (!signer) return done(no_leader_error());
            signer->active(
                [respond, done](const Result<jwt::SigningKey>& key) { key ? respond() : done(key.error()); });
        });
}

}  // namespace drover::server
