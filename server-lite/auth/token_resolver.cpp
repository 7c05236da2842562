// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/token_resolver.h"

#include <mutex>

#include "base/log.h"
#include "jwt/token.h"
#include "model/own_variables.h"
#include "model/status.h"
#include "server-lite/auth/cluster_token.h"

namespace drover::server {
namespace {

constexpr std::string_view kAnonymous = "anonymous";
constexpr std::string_view kManagement = "management";
constexpr int64_t kWorkloadLeewayNs = kMinute;
// The cache is cleared at this size. Otherwise expired workload identities would accumulate in it.
constexpr size_t kCacheEntriesMax = 1u << 15;

void add_policy(acl::Permissions& rights, const State& state, std::string_view name) {
    if (const auto policy = state.access_policies.get(name)) rights.add(policy->rules_json());
}

// Returns true if the policy is attached to this job, group or task.
bool is_attached(const model::ACLPolicy& policy, const std::string& ns, const std::string& job,
                 const std::string& group, const std::string& task) {
    const auto fits = [&](const model::JobACL& to) {
        const auto is = [](const std::string& wanted, const std::string& it) {
            return wanted.empty() || wanted == it;
        };
        return to.namespace_() == ns && is(to.job_id(), job) && is(to.group(), group) && is(to.task(), task);
    };
    return (policy.has_job_acl() && fits(policy.job_acl())) ||
           std::any_of(policy.job_acls().begin(), policy.job_acls().end(), fits);
}

}  // namespace

TokenResolver::TokenResolver(Runtime& runtime, bool enabled)
    : runtime_(runtime),
      enabled_(enabled),
      unrestricted_(std::make_shared<const Caller>(Caller{.rights = acl::Permissions(true)})) {}

Result<CallerPtr> TokenResolver::resolve(const State& state, const std::string& secret) {
    if (!enabled_) return unrestricted_;
    const Version version = {state.table(TableId::AccessPolicies), state.table(TableId::AccessRoles),
                             state.table(TableId::SigningKeys)};
    CallerPtr caller;
    {
        const std::shared_lock lock(mutex_);
        if (version == version_)
            if (const auto found = cache_.find(secret);
                found != cache_.end() && is_current(found->second, state, secret))
                caller = found->second.caller;
    }
    if (!caller) {
        DROVER_TRY(caller, look_up(state, secret));
        if (caller->node) return caller;
        const std::unique_lock lock(mutex_);
        // Clear the cache only for a newer version, so that a request on an older state snapshot does not
        // evict current entries.
        if (version > version_) {
            cache_.clear();
            version_ = version;
        }
        if (cache_.size() >= kCacheEntriesMax) cache_.clear();
        if (version == version_) {
            auto& entry = cache_[secret];
            entry.caller = caller;
            entry.tokens = state.table(TableId::AccessTokens);
        }
    }
    if (is_expired(*caller, state))
        return caller->token ? with_reason(permission_denied(), ErrorReason::TokenExpired)
                             : permission_denied();
    return caller;
}

// Returns true if the entry's ACL token is unchanged in `state`. Tokens change often, so entries are
// revalidated on use instead of clearing the whole cache on each change.
bool TokenResolver::is_current(CacheEntry& entry, const State& state, const std::string& secret) {
    const auto tokens = state.table(TableId::AccessTokens);
    if (entry.tokens >= tokens) return true;
    const model::ACLToken* token = nullptr;
    state.access_tokens.each_in(AccessTokens::BySecret, secret, [&](const auto& row) { token = row.get(); });
    if (entry.caller->token.get() != token) return false;
    entry.tokens = tokens;
    return true;
}

bool TokenResolver::is_expired(const Caller& caller, const State& state) const {
    const int64_t until = caller.token      ? caller.token->expiration_time()
                          : caller.workload ? caller.workload->expires
                                            : 0;
    if (until != 0 && until <= runtime_.unix_now()) return true;
    if (!caller.workload) return false;
    const auto record = state.alloc(caller.workload->alloc_id);
    return !record || model::client_terminal(*record->alloc);
}

Result<CallerPtr> TokenResolver::look_up(const State& state, const std::string& secret) const {
    auto caller = std::make_shared<Caller>();
    if (secret.empty()) {
        add_policy(caller->rights, state, kAnonymous);
        return CallerPtr(std::move(caller));
    }
    if (secret.find('.') != std::string::npos) return look_up_workload(state, secret);
    const auto tokens = state.access_tokens.in(AccessTokens::BySecret, secret);
    if (tokens.empty()) {
        const auto nodes = state.nodes.in(Nodes::BySecret, secret);
        if (nodes.empty()) return permission_denied();
        caller->node = nodes.front();
        return CallerPtr(std::move(caller));
    }
    caller->token = tokens.front();
    if (caller->token->type() == kManagement) {
        caller->rights = acl::Permissions(true);
        return CallerPtr(std::move(caller));
    }
    for (const auto& name : caller->token->policies()) add_policy(caller->rights, state, name);
    for (const auto& link : caller->token->roles())
        if (const auto role = state.access_roles.get(link.id()))
            for (const auto& policy : role->policies()) add_policy(caller->rights, state, policy.name());
    return CallerPtr(std::move(caller));
}

Result<CallerPtr> TokenResolver::look_up_workload(const State& state, const std::string& token) const {
    const auto claims = verify_cluster_token(state, token, runtime_.unix_now(), kWorkloadLeewayNs);
    if (!claims) {  // the reason is logged, but not revealed to the caller
        log::debug("server.access", "rejected a workload identity", {{"why", claims.error().message()}});
        return permission_denied();
    }
    Workload workload;
    workload.alloc_id = claims->value("nomad_allocation_id", "");
    if (const auto expires = claims->find("exp"); expires != claims->end())
        workload.expires = expires->get<int64_t>() * kSecond + kWorkloadLeewayNs;
    const auto record = state.alloc(workload.alloc_id);
    if (!record) return permission_denied();
    return workload_caller(state, *record, claims->value("nomad_task", ""), std::move(workload));
}

CallerPtr workload_caller(const State& state, const AllocRecord& record, const std::string& task,
                          Workload workload) {
    const auto& alloc = *record.alloc;
    const auto parent = model::root_parent_id(*record.job);
    const auto& job = parent.empty() ? alloc.job_id() : parent;
    auto caller = std::make_shared<Caller>();
    state.access_policies.each([&](std::string_view, const RowPtr<AccessPolicies>& policy) {
        if (!is_attached(*policy, alloc.namespace_(), job, alloc.task_group(), task)) return;
        caller->rights.add(policy->rules_json());
        workload.policies.push_back(policy->name());
    });
    auto own = model::own_variables(alloc.job_id(), parent, alloc.task_group(), task);
    if (task.empty()) own.pop_back();
    for (const auto& path : own) caller->rights.add_own_variable(alloc.namespace_(), path);
    caller->workload = std::make_shared<const Workload>(std::move(workload));
    return CallerPtr(std::move(caller));
}

}  // namespace drover::server
