// SPDX-License-Identifier: Apache-2.0
// The Access service: ACL policies, tokens and roles. Lists omit objects that the caller may not read.
#include "server-lite/auth/authorizer.h"

#include "acl/policy_parser.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/access.pb.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/auth/gang_access.h"
#include "server-lite/endpoints/acl/acl_responses.h"
#include "server-lite/endpoints/acl/acl_writes.h"
#include "server-lite/fsm/apply_access.h"
#include "server-lite/rpc/ordered_list.h"
#include "server-lite/state/job_kind.h"

namespace drover::server {
namespace {

constexpr size_t kTokenNameMax = 256;
constexpr int kAttachedMax = 1000;
constexpr std::string_view kResetFile = "acl-bootstrap-reset";

using model::ACLPolicy;
using model::ACLRole;
using model::ACLToken;

// ---- tokens

void bootstrap(Replica& replica, const cluster::AccessBootstrapRequest& r,
               Reply<cluster::TokenResponse> done) {
    if (auto on = require_acls(replica); !on) return done(std::move(on).error());
    if (!r.bootstrap_secret().empty() && !is_uuid(r.bootstrap_secret()))
        return done(invalid("invalid acl token: BootstrapSecret is not a UUID"));
    cmd::AccessChange change;
    change.set_bootstrap(true);
    const auto reset = replica.options.data_dir.empty()
                           ? std::string()
                           : join_path(join_path(replica.options.data_dir, "server"), kResetFile);
    if (const auto text = reset.empty() ? Result<std::string>("") : read_file(reset, 64);
        text && !text->empty()) {
        const auto index = parse_uint(trim(*text));
        if (!index) return done(invalid(fmt::format("{}: expected a Raft index", reset)));
        change.set_reset_index(*index);
    }
    auto& token = *change.add_tokens();
    token.set_accessor_id(replica.runtime.new_uuid());
    token.set_secret_id(r.bootstrap_secret().empty() ? replica.runtime.new_uuid() : r.bootstrap_secret());
    token.set_name("Bootstrap Token");
    token.set_type("management");
    token.set_global(true);
    token.set_create_time(replica.runtime.unix_now());
    if (auto status = check_token_change(*replica.store.snapshot(), change); !status)
        return done(std::move(status).error());
    const auto respond = respond_with_row<cluster::TokenResponse, AccessTokens>(token.accessor_id());
    propose_change<cluster::TokenResponse>(replica, r.write(), std::move(change), std::move(done),
                                           [reset, respond](const State& state, uint64_t index) {
                                               if (!reset.empty()) static_cast<void>(remove_tree(reset));
                                               return respond(state, index);
                                           });
}

// Validates a token and fills in the fields that servers generate.
Status complete_token(const Replica& replica, const State& state, ACLToken& token) {
    const auto before = state.access_tokens.get(token.accessor_id());
    const bool is_new = token.accessor_id().empty() || (!before && !token.secret_id().empty());
    if (!is_new && !before) return invalid("cannot find token " + token.accessor_id());
    if (token.name().size() > kTokenNameMax)
        return invalid(
            fmt::format("the name has {} bytes, expected at most {}", token.name().size(), kTokenNameMax));
    const bool management = token.type() == "management";
    if (!management && token.type() != "client")
        return invalid(fmt::format("invalid token type \"{}\": expected client or management", token.type()));
    const bool limited = token.policies_size() + token.roles_size() > 0;
    if (management && limited) return invalid("a management token cannot have policies or roles");
    if (!management && !limited) return invalid("a client token needs a policy or a role");
    for (auto& link : *token.mutable_roles()) {
        auto role = state.access_roles.get(link.id());
        if (!role && link.id().empty())
            for (const auto& named : state.access_roles.in(AccessRoles::ByName, link.name())) role = named;
        if (!role)
            return with_reason(invalid("cannot find role " + (link.id().empty() ? link.name() : link.id())),
                               ErrorReason::RoleNotFound);
        link.set_id(role->id());
        link.set_name(role->name());
    }
    // The expiration time overrides the TTL. A read returns both fields, so clients may send both back.
    const bool uses_ttl = token.expiration_time() == 0 && token.expiration_ttl() != 0;
    if (!is_new) {
        if (token.global() != before->global())
            return invalid("a token cannot be changed between global and local");
        if (token.secret_id().empty()) token.set_secret_id(before->secret_id());
        const bool same_ttl = token.expiration_ttl() == before->expiration_ttl() ||
                              token.expiration_ttl() == before->expiration_time() - before->create_time();
        if ((uses_ttl && !same_ttl) ||
            (token.expiration_time() != 0 && token.expiration_time() != before->expiration_time()))
            return invalid("a token's expiration time cannot be changed");
        token.set_expiration_time(before->expiration_time());
        token.set_expiration_ttl(before->expiration_ttl());
        token.set_create_time(before->create_time());
        token.set_login_identity(before->login_identity());
        return {};
    }
    const auto now = replica.runtime.unix_now();
    token.set_create_time(now);
    // A token copied from another cluster is exempt from the minimum TTL, because it may be close to its
    // expiry or past it.
    const bool is_copy = !token.accessor_id().empty() && token.expiration_time() > 0;
    if (token.accessor_id().empty()) {
        token.set_accessor_id(replica.runtime.new_uuid());
        token.set_secret_id(replica.runtime.new_uuid());
    } else if (!is_uuid(token.accessor_id()) || !is_uuid(token.secret_id())) {
        return invalid("AccessorID and SecretID must be UUIDs");
    }
    if (uses_ttl) token.set_expiration_time(now + std::min(token.expiration_ttl(), INT64_MAX - now));
    const auto& limits = replica.options.config->acl();
    const auto shortest = limits.token_min_expiration_ttl(), longest = limits.token_max_expiration_ttl();
    if (const auto life = token.expiration_time() - now;
        token.expiration_time() != 0 && ((life < shortest && !is_copy) || life > longest))
        return invalid(fmt::format("the token's TTL is {}, expected {} to {}", format_duration(life),
                                   format_duration(shortest), format_duration(longest)));
    return {};
}

void put_token(Replica& replica, const cluster::PutTokenRequest& r, Reply<cluster::TokenResponse> done) {
    if (auto on = require_acls(replica); !on) return done(std::move(on).error());
    auto token = r.token();
    if (auto status = complete_token(replica, *replica.store.snapshot(), token); !status)
        return done(std::move(status).error());
    cmd::AccessChange change;
    *change.add_tokens() = token;
    if (auto status = check_token_change(*replica.store.snapshot(), change); !status)
        return done(std::move(status).error());
    const auto respond = respond_with_row<cluster::TokenResponse, AccessTokens>(token.accessor_id());
    propose_change<cluster::TokenResponse>(replica, r.write(), std::move(change), std::move(done), respond);
}

// ---- policies and roles

Status check_attached(const model::JobACL& job) {
    if (!job.namespace_().empty() && (!job.job_id().empty() || job.group().empty()) &&
        (!job.group().empty() || job.task().empty()))
        return {};
    return invalid("JobACL: a namespace is needed; a group also needs a job, and a task needs a group");
}

void put_policy(Replica& replica, const cluster::PutPolicyRequest& r, Reply<cluster::WriteMeta> done) {
    auto policy = r.policy();
    auto status = require_acls(replica);
    if (status) status = check_name("policy", policy.name());
    if (status) status = check_description(policy.description());
    if (status && policy.has_job_acl()) status = check_attached(policy.job_acl());
    if (policy.job_acls_size() > kAttachedMax)
        status = invalid(
            fmt::format("JobACLs has {} entries, expected at most {}", policy.job_acls_size(), kAttachedMax));
    for (const auto& job : policy.job_acls())
        if (status) status = check_attached(job);
    if (!status) return done(std::move(status).error());
    auto rules = acl::parse_policy(policy.rules(), policy.name());
    if (!rules) return done(std::move(rules).error());
    *policy.mutable_rules_json() = std::move(*rules);
    cmd::AccessChange change;
    *change.add_policies() = std::move(policy);
    propose_change(replica, r.write(), std::move(change), std::move(done));
}

void put_role(Replica& replica, const cluster::PutRoleRequest& r, Reply<cluster::RoleResponse> done) {
    auto role = r.role();
    const auto state = replica.store.snapshot();
    auto status = require_acls(replica);
    if (status) status = check_name("role", role.name());
    if (status) status = check_description(role.description());
    if (status && role.policies().empty()) status = invalid("a role needs a policy");
    if (status)
        for (const auto& policy : role.policies())
            if (!state->access_policies.get(policy.name()))
                status =
                    with_reason(invalid("cannot find policy " + policy.name()), ErrorReason::PolicyNotFound);
    if (status && !role.id().empty() && !state->access_roles.get(role.id()))
        status = Error(Code::NotFound, "ACL role not found");
    if (!status) return done(std::move(status).error());
    if (role.id().empty()) role.set_id(replica.runtime.new_uuid());
    cmd::AccessChange change;
    *change.add_roles() = role;
    const auto respond = respond_with_row<cluster::RoleResponse, AccessRoles>(role.id());
    propose_change<cluster::RoleResponse>(replica, r.write(), std::move(change), std::move(done), respond);
}

// ---- visibility

bool has_policy(const State& state, const Caller& caller, std::string_view name) {
    if (caller.rights.management() || name == "anonymous") return true;
    if (caller.workload) {
        const auto& attached = caller.workload->policies;
        return std::find(attached.begin(), attached.end(), name) != attached.end();
    }
    if (!caller.token) return false;
    const auto& own = caller.token->policies();
    if (std::find(own.begin(), own.end(), name) != own.end()) return true;
    for (const auto& link : caller.token->roles())
        if (const auto role = state.access_roles.get(link.id()))
            for (const auto& policy : role->policies())
                if (policy.name() == name) return true;
    return false;
}

bool has_role(const Caller& caller, std::string_view id) {
    if (caller.rights.management()) return true;
    if (!caller.token) return false;
    return std::any_of(caller.token->roles().begin(), caller.token->roles().end(),
                       [&](const auto& link) { return link.id() == id; });
}

// Returns true if the task runs without isolation (raw_exec). An empty `name` matches any task.
bool runs_unisolated(const AllocRecord& record, const std::string& name) {
    const auto* group = model::find_group(*record.job, record.alloc->task_group());
    if (!group) return true;
    return std::any_of(group->tasks().begin(), group->tasks().end(), [&](const model::Task& task) {
        return (name.empty() || task.name() == name) && task.driver() == "raw_exec";
    });
}

template <class Stub, class Row>
void fill_stub(Stub& stub, const Row& row) {
    stub.set_create_index(row.create_index());
    stub.set_modify_index(row.modify_index());
    stub.set_name(row.name());
    stub.set_hash(content_hash(row));
}

}  // namespace

void register_acl_endpoints(Endpoints& e) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    const auto caller = [&replica, &resolver](const auto& r, const State& s) -> Result<CallerPtr> {
        DROVER_CHECK(require_acls(replica));
        return resolver.resolve(s, r.query().auth_token());
    };
    const auto node_exec = acl::RequiredCapability::parse("alloc-node-exec").value();
    const auto tokens = [](const auto&) { return Keys{watch::table(TableId::AccessTokens)}; };
    const auto policies = [](const auto&) { return Keys{watch::table(TableId::AccessPolicies)}; };
    const auto roles = [](const auto&) { return Keys{watch::table(TableId::AccessRoles)}; };

    e.write<AccessBootstrapRequest, TokenResponse>("Access.Bootstrap", bind_handler(bootstrap, replica),
                                                   respond_to_retry<TokenResponse, AccessTokens>);
    e.read<ListRequest, TokenResponse>(
        "Access.WhoAmI", tokens, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            if (who->token) {
                set_object(out, *who->token);
            } else if (who->node) {
                out.set_bearer("node " + who->node->id());
            } else if (who->workload) {
                out.set_bearer("allocation " + who->workload->alloc_id);
            } else {
                out.mutable_token()->set_accessor_id("anonymous");
                out.mutable_token()->set_name("Anonymous Token");
                out.mutable_token()->set_type("client");
                out.mutable_token()->add_policies("anonymous");
            }
            return s.table(TableId::AccessTokens);
        });
    e.read<JudgeRequest, JudgeResponse>(
        "Access.Judge", [](const auto&) { return Keys{}; },
        [&replica, &resolver, node_exec](const JudgeRequest& r, const State& s,
                                         auto& out) -> Result<uint64_t> {
            const auto need = acl::RequiredCapability::parse(r.right());
            if (!need) return invalid(fmt::format("unknown capability \"{}\"", r.right()));
            DROVER_TRY(const auto who, resolver.resolve(s, r.query().auth_token()));
            auto alloc = s.alloc(r.alloc_id());
            const bool exec = need->scope == acl::Scope::Namespace &&
                              need->any_of == acl::capability(acl::Scope::Namespace, "alloc-exec");
            const bool peer = exec && alloc &&
                              may_exec_in_gang(s, *who, r.query().auth_token(), replica.runtime.unix_now(),
                                               *alloc, r.task());
            // An allocation in an unreadable namespace must look the same as one that does not exist.
            if (alloc && !peer && !who->rights.may(*need, alloc->alloc->namespace_())) alloc = nullptr;
            if (alloc && !peer && exec && runs_unisolated(*alloc, r.task()) &&
                !who->rights.may(node_exec, alloc->alloc->namespace_()))
                return permission_denied();
            if (alloc && !peer && needs_run_access(*need))
                DROVER_CHECK(check_run_access(s, *who, *alloc->job));
            if (alloc && exec && !peer) DROVER_CHECK(admission::check_exec_user(s, *who, *alloc));
            if (const auto person = person_of(s, *who); alloc && is_run(*alloc->job) &&
                                                        !alloc->job->submitter().empty() &&
                                                        !owns(person, *alloc->job))
                out.set_other_person(person.name);
            out.set_allowed(alloc || who->rights.may(*need, namespace_of(r.query())));
            out.set_everything(!resolver.enabled());
            const auto report_namespace = [&](const auto& object) {
                if (object && !need->open && need->scope == acl::Scope::Namespace &&
                    who->rights.may(*need, object->namespace_()))
                    out.set_object_namespace(object->namespace_());
            };
            report_namespace(s.eval(r.eval_id()));
            report_namespace(s.deployment(r.deployment_id()));
            if (!out.allowed()) return s.index;
            if (alloc) out.set_object_namespace(alloc->alloc->namespace_());
            if (const auto node = s.node(alloc ? alloc->alloc->node_id() : r.node_id())) {
                out.set_node_id(node->id());
                out.set_http_address(node->http_addr());
                out.set_http_tls(node->tls_enabled());
            }
            return s.index;
        });

    e.read<ListRequest, PolicyListResponse>(
        "Access.Policies", policies, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            s.access_policies.each([&](std::string_view, const RowPtr<AccessPolicies>& policy) {
                if (!policy->name().starts_with(r.query().prefix()) || !has_policy(s, *who, policy->name()))
                    return;
                auto& stub = *out.add_policies();
                fill_stub(stub, *policy);
                stub.set_description(policy->description());
                if (policy->has_job_acl()) *stub.mutable_job_acl() = policy->job_acl();
                *stub.mutable_job_acls() = policy->job_acls();
            });
            return s.table(TableId::AccessPolicies);
        });
    e.read<NameRequest, PolicyResponse>(
        "Access.GetPolicy", policies, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            if (!has_policy(s, *who, r.name())) return permission_denied();
            if (const auto policy = s.access_policies.get(r.name())) set_object(out, *policy);
            return s.table(TableId::AccessPolicies);
        });
    e.write<PutPolicyRequest, WriteMeta>("Access.PutPolicy", bind_handler(put_policy, replica));
    e.write<DeleteByNameRequest, WriteMeta>("Access.DeletePolicy", [&replica](auto r, auto done) {
        if (auto on = require_acls(replica); !on) return done(std::move(on).error());
        cmd::AccessChange change;
        change.add_removed_policies(r->name());
        propose_change(replica, r->write(), std::move(change), std::move(done));
    });

    e.read<ListRequest, TokenListResponse>(
        "Access.Tokens", tokens, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            // The filter sees only the stub, so it cannot probe secrets.
            static const Filter::View kViews[] = {{model::ACLTokenListStub::descriptor(), ""}};
            DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
            const auto add = [&](const ListPosition& at, const RowPtr<AccessTokens>& token) {
                const auto shown = std::make_shared<model::ACLTokenListStub>();
                auto& stub = *shown;
                fill_stub(stub, *token);
                stub.set_accessor_id(token->accessor_id());
                stub.set_type(token->type());
                *stub.mutable_policies() = token->policies();
                *stub.mutable_roles() = token->roles();
                stub.set_global(token->global());
                stub.set_create_time(token->create_time());
                stub.set_expiration_time(token->expiration_time());
                if (page.accepts([&](size_t) { return shown; }, [&] { return at.token(); }))
                    *out.add_tokens() = std::move(stub);
                return !page.full();
            };
            DROVER_CHECK(each_by_creation(s.access_tokens, {""}, r.query(), add));
            DROVER_CHECK(page.status());
            // Released versions have no pages, and return the whole list in this order.
            if (r.query().per_page() <= 0 && !r.query().reverse())
                std::sort(out.mutable_tokens()->pointer_begin(), out.mutable_tokens()->pointer_end(),
                          [](const auto* a, const auto* b) { return a->accessor_id() < b->accessor_id(); });
            return s.table(TableId::AccessTokens);
        });
    e.read<NameRequest, TokenResponse>(
        "Access.GetToken", tokens, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            if (!who->rights.management() && (!who->token || who->token->accessor_id() != r.name()))
                return permission_denied();
            if (const auto token = s.access_tokens.get(r.name())) set_object(out, *token);
            return s.table(TableId::AccessTokens);
        });
    e.write<PutTokenRequest, TokenResponse>("Access.PutToken", bind_handler(put_token, replica),
                                            respond_to_retry<TokenResponse, AccessTokens>);
    e.write<DeleteByNameRequest, WriteMeta>("Access.DeleteToken", [&replica](auto r, auto done) {
        if (auto on = require_acls(replica); !on) return done(std::move(on).error());
        if (!replica.store.snapshot()->access_tokens.get(r->name()))
            return done(invalid("token does not exist: " + r->name()));
        cmd::AccessChange change;
        change.add_removed_tokens(r->name());
        propose_change(replica, r->write(), std::move(change), std::move(done));
    });

    e.read<ListRequest, RoleListResponse>(
        "Access.Roles", roles, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            s.access_roles.each([&](std::string_view, const RowPtr<AccessRoles>& role) {
                if (role->id().starts_with(r.query().prefix()) && has_role(*who, role->id()))
                    (*out.add_roles() = *role).set_hash(content_hash(*role));
            });
            return s.table(TableId::AccessRoles);
        });
    e.read<NameRequest, RoleResponse>(
        "Access.GetRole", roles, [caller](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto who, caller(r, s));
            auto role = s.access_roles.get(r.name());
            for (const auto& named : s.access_roles.in(AccessRoles::ByName, r.name())) role = named;
            if (!has_role(*who, role ? role->id() : "")) return permission_denied();
            if (role) set_object(out, *role);
            return s.table(TableId::AccessRoles);
        });
    e.write<PutRoleRequest, RoleResponse>("Access.PutRole", bind_handler(put_role, replica),
                                          respond_to_retry<RoleResponse, AccessRoles>);
    e.write<DeleteByNameRequest, WriteMeta>("Access.DeleteRole", [&replica](auto r, auto done) {
        if (auto on = require_acls(replica); !on) return done(std::move(on).error());
        if (!replica.store.snapshot()->access_roles.get(r->name()))
            return done(Error(Code::NotFound, "ACL role not found"));
        cmd::AccessChange change;
        change.add_removed_roles(r->name());
        propose_change(replica, r->write(), std::move(change), std::move(done));
    });
}

}  // namespace drover::server
