// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/region_replicator.h"

#include <google/protobuf/util/message_differencer.h>

#include "base/clock.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/replication.pb.h"
#include "server-lite/ca/federation.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

constexpr int64_t kFetchIntervalNs = 100 * kMillisecond;  // minimum time between fetches
constexpr int64_t kFetchWaitDuringUpgradeNs = 5 * kSecond;
constexpr int kTokensInEntry = 1000;

template <class Row>
bool same_row(const Row& local, Row remote) {
    remote.set_create_index(local.create_index());
    remote.set_modify_index(local.modify_index());
    return google::protobuf::util::MessageDifferencer::Equals(local, remote);
}

template <class T>
using RowList = google::protobuf::RepeatedPtrField<typename T::Row>;
using KeyList = google::protobuf::RepeatedPtrField<std::string>;

template <class T>
void copy_table(const State& state, const RowList<T>& wanted, RowList<T>& changed, KeyList& removed) {
    std::set<std::string> keys;
    for (const auto& row : wanted) {
        const auto local = state.of<T>().get(T::key(row));
        if (!local || !same_row(*local, row)) *changed.Add() = row;
        keys.insert(T::key(row));
    }
    state.of<T>().each([&](std::string_view key, const RowPtr<T>&) {
        if (!keys.contains(std::string(key))) *removed.Add() = key;
    });
}

// Keeps a pool while this region uses it, even if the authoritative region does not have it.
void copy_node_pools(const State& state, const cluster::ReplicationResponse& response,
                     std::vector<cmd::Command>& out) {
    if (!has(state, Feature::NodePools)) return;
    RowList<NodePools> changed;
    KeyList removed;
    copy_table<NodePools>(state, response.node_pools(), changed, removed);
    const auto used = removed.empty() ? std::set<std::string>() : node_pools_in_use(state);
    for (const auto& name : removed)
        if (!used.contains(name)) out.emplace_back().set_node_pool_remove(name);
    for (auto& pool : changed) *out.emplace_back().mutable_node_pool_upsert() = std::move(pool);
}

// Appends additions before removals, so that renaming a policy leaves no gap in enforcement.
void copy_admission_policies(const State& state, const cluster::ReplicationResponse& response,
                             std::vector<cmd::Command>& commands) {
    RowList<AdmissionPolicies> changed;
    KeyList removed;
    copy_table<AdmissionPolicies>(state, response.admission_policies(), changed, removed);
    for (const auto& policy : changed) *commands.emplace_back().mutable_admission_policy_upsert() = policy;
    for (const auto& name : removed) commands.emplace_back().set_admission_policy_remove(name);
}

void copy_namespaces(const State& state, const cluster::ReplicationResponse& response,
                     cmd::NamespaceChange& change) {
    KeyList namespaces, quotas;
    copy_table<Namespaces>(state, response.namespaces(), *change.mutable_namespaces(), namespaces);
    copy_table<Quotas>(state, response.quotas(), *change.mutable_quotas(), quotas);
    // Keep namespaces and quotas that this region still uses. A later replication round removes them once
    // they are unused.
    for (const auto& name : namespaces)
        if (namespace_contents(state, name).empty()) change.add_removed_namespaces(name);
    for (const auto& name : quotas)
        if (state.namespaces.in(Namespaces::ByQuota, name).empty()) change.add_removed_quotas(name);
}

}  // namespace

std::optional<std::vector<cmd::Command>> replication_commands(const State& state,
                                                              const cluster::ReplicationResponse& response) {
    std::vector<cmd::Command> out(1);
    copy_namespaces(state, response, *out[0].mutable_namespace_change());
    if (out[0].namespace_change().ByteSizeLong() == 0) out.clear();
    if (!response.access_control()) return out;
    const size_t first = out.size();
    out.resize(first + 2);
    auto& access = *out[first].mutable_access_change();
    auto& login = *out[first + 1].mutable_login_change();
    copy_table<AccessPolicies>(state, response.policies(), *access.mutable_policies(),
                               *access.mutable_removed_policies());
    copy_table<AccessRoles>(state, response.roles(), *access.mutable_roles(),
                            *access.mutable_removed_roles());
    copy_table<AuthMethods>(state, response.auth_methods(), *login.mutable_auth_methods(),
                            *login.mutable_removed_auth_methods());
    copy_table<BindingRules>(state, response.binding_rules(), *login.mutable_binding_rules(),
                             *login.mutable_removed_binding_rules());
    std::set<std::string> tokens(response.same_tokens().begin(), response.same_tokens().end());
    for (const auto& accessor : tokens)
        if (!state.access_tokens.get(accessor)) return std::nullopt;
    for (const auto& token : response.tokens()) {
        tokens.insert(token.accessor_id());
        const auto local = state.access_tokens.get(token.accessor_id());
        if (local && same_row(*local, token)) continue;
        if (out.back().access_change().tokens_size() >= kTokensInEntry || !out.back().has_access_change())
            out.emplace_back();
        *out.back().mutable_access_change()->add_tokens() = token;
    }
    state.access_tokens.each([&](std::string_view, const RowPtr<AccessTokens>& token) {
        if (token->global() && !tokens.contains(token->accessor_id()))
            out[first].mutable_access_change()->add_removed_tokens(token->accessor_id());
    });
    std::erase_if(out, [](cmd::Command& command) {
        if (!command.has_access_change() && !command.has_login_change()) return false;
        const bool empty =
            command.access_change().ByteSizeLong() + command.login_change().ByteSizeLong() == 0;
        if (command.has_access_change()) command.mutable_access_change()->set_copied(true);
        if (command.has_login_change()) command.mutable_login_change()->set_copied(true);
        return empty;
    });
    return out;
}

void RegionReplicator::begin(const State& state) {
    if (replica_.is_authoritative()) return;
    if (state.federation.empty() && replica_.options.config->acl().enabled() &&
        replica_.options.config->acl().replication_token().empty())
        log::warn(
            "server",
            "acl.replication_token is missing: ACL policies and tokens are not replicated to this region",
            {{"authoritative_region", replica_.authoritative_region()}});
    else if (!started_.exchange(true))
        term_.post([this] { fetch(0); });
}

void RegionReplicator::changed(const Effects& effects) {
    if (!effects.state->federation.empty()) begin(*effects.state);
}

void RegionReplicator::end() {
    std::shared_ptr<ports::CancelToken> cancel;
    {
        std::lock_guard lock(mutex_);
        ended_ = true;
        cancel = in_flight_;
    }
    if (cancel) cancel->cancel();
}

void RegionReplicator::fetch(uint64_t since) {
    if (replica_.is_authoritative()) return started_.store(false);  // the federation has ended
    const auto source = replica_.authoritative_region();
    const bool federated = stored_federation(*replica_.store.snapshot()).authoritative_region() == source;
    auto* cluster = cluster_.load();
    if (!cluster) {  // the RPC router has not started yet
        term_.after(kFetchIntervalNs, [this, since] { fetch(since); });
        return;
    }
    const auto cancel = std::make_shared<ports::CancelToken>();
    {
        std::lock_guard lock(mutex_);
        if (ended_) return;
        in_flight_ = cancel;
    }
    cluster::ListRequest request;
    request.mutable_query()->set_region(source);
    request.mutable_query()->set_auth_token(replica_.options.config->acl().replication_token());
    request.mutable_query()->set_min_index(since);
    // Some objects can be stored only after the feature level rises, which does not wake the query.
    if (state::feature_level(*replica_.store.snapshot()) < model::kFeatureLevel)
        request.mutable_query()->set_max_wait_ns(kFetchWaitDuringUpgradeNs);
    ports::call<cluster::ReplicationResponse>(
        *cluster, federated ? "Replication.ReadFederated" : "Replication.Read", std::move(request),
        [this, self = term_.shared_from_this(), since](Result<cluster::ReplicationResponse> response) {
            auto shared = std::make_shared<const Result<cluster::ReplicationResponse>>(std::move(response));
            term_.post(
                [this, since, shared] { *shared ? on_response(since, **shared) : fail(shared->error()); });
        },
        cancel);
}

void RegionReplicator::on_response(uint64_t since, const cluster::ReplicationResponse& response) {
    if (!response.access_control() && replica_.options.config->acl().enabled())
        return fail(Error(Code::FailedPrecondition, "ACLs are disabled in the authoritative region"));
    // A lower index means that the source cluster was replaced, so fetch everything again.
    auto commands = response.meta().index() < since
                        ? std::nullopt
                        : replication_commands(*replica_.store.snapshot(), response);
    // These go last: a region with older servers refuses them, and must still receive everything else.
    if (commands) copy_admission_policies(*replica_.store.snapshot(), response, *commands);
    if (commands) copy_node_pools(*replica_.store.snapshot(), response, *commands);
    const uint64_t next = commands ? response.meta().index() : 0;
    if (!commands) commands.emplace();
    write(std::make_shared<const std::vector<cmd::Command>>(std::move(*commands)), 0, next);
}

void RegionReplicator::write(std::shared_ptr<const std::vector<cmd::Command>> commands, size_t next,
                             uint64_t since) {
    if (next == commands->size()) {
        {
            std::lock_guard lock(mutex_);
            backoff_.reset();
        }
        term_.after(kFetchIntervalNs, [this, since] { fetch(since); });
        return;
    }
    auto command = (*commands)[next];
    term_.propose(std::move(command), [this, commands, next, since](const Result<uint64_t>& index) {
        term_.post([this, commands, next, since, index] {
            index ? write(commands, next + 1, since) : fail(index.error());
        });
    });
}

void RegionReplicator::fail(const Error& error) {
    int64_t delay;
    {
        std::lock_guard lock(mutex_);
        if (ended_) return;
        delay = backoff_.next();
    }
    log::warn("server", "cannot replicate from the authoritative region, trying again",
              {{"region", replica_.authoritative_region()}, {"error", error.message()}});
    term_.after(delay, [this] { fetch(0); });
}

}  // namespace drover::server
