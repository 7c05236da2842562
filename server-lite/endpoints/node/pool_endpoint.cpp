// SPDX-License-Identifier: Apache-2.0
// The NodePools service.
#include "model/status.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/node_pools.pb.h"
#include "server-lite/auth/node_tokens.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/node_admission.h"

namespace drover::server {
namespace {

constexpr size_t kNodePoolsMax = 10'000;
constexpr size_t kNodePoolBytesMax = 16 << 10;
constexpr int64_t kNodeIdentityTtlMax = kHour * 24 * 365;

std::map<std::string, model::NodePool> pools_of(const State& state) {
    std::map<std::string, model::NodePool> pools;
    const auto add = [&](const std::string& name, uint64_t index) {
        auto [found, fresh] = pools.try_emplace(name);
        if (!fresh && found->second.create_index() <= index) return;
        found->second.set_name(name);
        found->second.set_node_identity_ttl(kDefaultNodeIdentityTtl);
        found->second.set_create_index(index);
        found->second.set_modify_index(index);
    };
    add("all", 1);
    add("default", 1);
    pools["all"].set_description("Node pool with all nodes in the cluster.");
    pools["default"].set_description("Default node pool.");
    state.nodes.each(
        [&](std::string_view, const NodePtr& node) { add(node->node_pool(), node->create_index()); });
    state.node_pools.each(
        [&](std::string_view, const RowPtr<NodePools>& pool) { pools[pool->name()] = *pool; });
    return pools;
}

bool can_read_pool(const Caller& caller, const std::string& name) {
    static const auto kRead = acl::RequiredCapability::parse("node_pool:read").value();
    return caller.rights.may(kRead, name);
}

uint64_t pools_index(const State& state) {
    return std::max(state.table(TableId::Nodes), state.table(TableId::NodePools));
}

Status may_change_pool(TokenResolver& resolver, const State& state, const cluster::WriteOptions& write,
                       std::string_view right, const std::string& name) {
    DROVER_TRY(const auto caller, resolver.resolve(state, write.auth_token()));
    if (!caller->rights.may(acl::RequiredCapability::parse(right).value(), name)) return permission_denied();
    if (name == model::kNodePoolAll || name == model::kNodePoolDefault)
        return make_error(Code::InvalidArgument, "node pool {:?} is built in and cannot be changed", name);
    return check_node_pool_name(name);
}

Result<cmd::Command> pool_command(TokenResolver& resolver, const State& state,
                                  const cluster::PutNodePoolRequest& r) {
    DROVER_CHECK(may_change_pool(resolver, state, r.write(), "node_pool:write", r.pool().name()));
    cmd::Command command;
    auto& pool = *command.mutable_node_pool_upsert() = r.pool();
    pool.clear_hash();
    if (pool.node_identity_ttl() == 0) pool.set_node_identity_ttl(kDefaultNodeIdentityTtl);
    if (pool.node_identity_ttl() < kSecond || pool.node_identity_ttl() > kNodeIdentityTtlMax)
        return make_error(Code::InvalidArgument, "node pool {:?}: node_identity_ttl is {}, expected 1s to {}",
                          pool.name(), format_duration(pool.node_identity_ttl()),
                          format_duration(kNodeIdentityTtlMax));
    if (pool.has_scheduler_configuration())
        return make_error(Code::InvalidArgument,
                          "node pool {:?}: SchedulerConfiguration is not supported; remove it", pool.name());
    if (pool.ByteSizeLong() > kNodePoolBytesMax)
        return make_error(Code::InvalidArgument, "node pool {:?} has {} bytes, expected at most {}",
                          pool.name(), pool.ByteSizeLong(), kNodePoolBytesMax);
    if (!state.node_pools.get(pool.name()) && state.node_pools.size() >= kNodePoolsMax)
        return make_error(Code::InvalidArgument, "the limit of {} node pools is reached: delete one",
                          kNodePoolsMax);
    return command;
}

Result<cmd::Command> pool_command(TokenResolver& resolver, const State& state,
                                  const cluster::DeleteByNameRequest& r) {
    DROVER_CHECK(may_change_pool(resolver, state, r.write(), "node_pool:delete", r.name()));
    bool used = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) { used |= node->node_pool() == r.name(); });
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        used |= job->node_pool() == r.name() && job->status() != model::kJobStatusDead;
    });
    if (used)
        return make_error(Code::FailedPrecondition,
                          "node pool {:?} has nodes or live jobs: remove them first", r.name());
    if (!state.node_pools.get(r.name())) return make_error(Code::NotFound, "node pool not found");
    cmd::Command command;
    command.set_node_pool_remove(r.name());
    return command;
}

}  // namespace

void register_pool_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    const auto nodes = [](const auto&) {
        return Endpoints::Keys{watch::table(TableId::Nodes), watch::table(TableId::NodePools)};
    };
    const auto change = [&replica, &resolver](auto r, auto done) {
        auto command = pool_command(resolver, *replica.store.snapshot(), *r);
        if (!command) return done(std::move(command).error());
        command->set_request_id(r->write().request_id());
        replica.propose(std::move(*command), reply_with_index(std::move(done)));
    };
    e.write<PutNodePoolRequest, WriteMeta>("NodePools.Put", change);
    e.write<DeleteByNameRequest, WriteMeta>("NodePools.Delete", change);
    e.read<ListRequest, NodePoolListResponse>(
        "NodePools.List", nodes,
        [&resolver](const ListRequest& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, resolver.resolve(s, r.query().auth_token()));
            for (auto& [name, pool] : pools_of(s))
                if (name.starts_with(r.query().prefix()) && can_read_pool(*caller, name))
                    *out.add_pools() = std::move(pool);
            return pools_index(s);
        });
    e.read<NameRequest, NodePoolListResponse>(
        "NodePools.Get", nodes,
        [&resolver](const NameRequest& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, resolver.resolve(s, r.query().auth_token()));
            if (!can_read_pool(*caller, r.name())) return permission_denied();
            auto pools = pools_of(s);
            if (const auto found = pools.find(r.name()); found != pools.end())
                *out.add_pools() = found->second;
            return pools_index(s);
        });
}

}  // namespace drover::server
