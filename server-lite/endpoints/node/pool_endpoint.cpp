// SPDX-License-Identifier: Apache-2.0
// The NodePools service.
#include "proto/cluster/access.pb.h"
#include "proto/cluster/node_pools.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/node_admission.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

constexpr size_t kNodePoolBytesMax = 16 << 10;
constexpr int64_t kNodeIdentityTtlMax = kHour * 24 * 365;

bool can_read_pool(const Caller& caller, const std::string& name) {
    static const auto kRead = acl::RequiredCapability::parse("node_pool:read").value();
    return caller.rights.may(kRead, name);
}

Status list_node_pools(const Caller& caller, const cluster::QueryOptions& query, const State& state,
                       cluster::NodePoolListResponse& out) {
    static const Filter::View kViews[] = {{model::NodePool::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(query, kViews, *out.mutable_meta()));
    each_by_key(all_node_pools(state), query.prefix(), query.next_token(), query.reverse(),
                [&](std::string_view, const RowPtr<NodePools>& pool) {
                    if (can_read_pool(caller, pool->name()) &&
                        page.accepts([&](size_t) { return pool; }, [&] { return pool->name(); }))
                        *out.add_pools() = *pool;
                    return !page.full();
                });
    return page.status();
}

Status may_change_pool(TokenResolver& resolver, const State& state, const cluster::WriteOptions& write,
                       std::string_view right, const std::string& name) {
    DROVER_TRY(const auto caller, resolver.resolve(state, write.auth_token()));
    if (!caller->rights.may(acl::RequiredCapability::parse(right).value(), name)) return permission_denied();
    if (is_built_in_pool(name))
        return make_error(Code::InvalidArgument, "node pool {:?} is built in and cannot be changed", name);
    return {};
}

Result<cmd::Command> pool_command(TokenResolver& resolver, const State& state,
                                  const cluster::PutNodePoolRequest& r) {
    DROVER_CHECK(may_change_pool(resolver, state, r.write(), "node_pool:write", r.pool().name()));
    if (!state.node_pools.get(r.pool().name())) DROVER_CHECK(check_node_pool_name(r.pool().name()));
    cmd::Command command;
    auto& pool = *command.mutable_node_pool_upsert() = r.pool();
    pool.clear_hash();
    if (pool.node_identity_ttl() == 0) pool.set_node_identity_ttl(kDefaultNodeIdentityTtl);
    if (pool.node_identity_ttl() < kSecond || pool.node_identity_ttl() > kNodeIdentityTtlMax)
        return make_error(Code::InvalidArgument, "node pool {:?}: node_identity_ttl is {}, expected 1s to {}",
                          pool.name(), format_duration(pool.node_identity_ttl()),
                          format_duration(kNodeIdentityTtlMax));
    if (const auto& algorithm = pool.scheduler_configuration().scheduler_algorithm();
        !algorithm.empty() && algorithm != "binpack" && algorithm != "spread")
        return make_error(Code::InvalidArgument,
                          "node pool {:?}: scheduler_algorithm is {:?}, expected binpack or spread",
                          pool.name(), algorithm);
    if (pool.ByteSizeLong() > kNodePoolBytesMax)
        return make_error(Code::InvalidArgument, "node pool {:?} has {} bytes, expected at most {}",
                          pool.name(), pool.ByteSizeLong(), kNodePoolBytesMax);
    return command;
}

Result<cmd::Command> pool_command(TokenResolver& resolver, const State& state,
                                  const cluster::DeleteByNameRequest& r) {
    DROVER_CHECK(may_change_pool(resolver, state, r.write(), "node_pool:delete", r.name()));
    if (!all_node_pools(state).get(r.name()))
        return make_error(Code::NotFound, "node pool {:?} not found", r.name());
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
            DROVER_CHECK(list_node_pools(*caller, r.query(), s, out));
            return node_pools_index(s);
        });
    e.read<NameRequest, NodePoolListResponse>(
        "NodePools.Get", nodes,
        [&resolver](const NameRequest& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, resolver.resolve(s, r.query().auth_token()));
            if (!can_read_pool(*caller, r.name())) return permission_denied();
            const auto pool = all_node_pools(s).get(r.name());
            if (!pool) return node_pools_index(s);
            *out.add_pools() = *pool;
            return pool->modify_index();
        });
}

}  // namespace drover::server
