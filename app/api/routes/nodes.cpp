// SPDX-License-Identifier: Apache-2.0
// /v1/nodes, /v1/node/*, /v1/node/pools, and introduction tokens.
#include "api/routes/acl.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "model/devices.h"
#include "model/resources.h"
#include "model/status.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/drain_plan.pb.h"
#include "proto/cluster/node_evals.pb.h"
#include "proto/cluster/node_identities.pb.h"
#include "proto/cluster/node_pools.pb.h"

namespace drover::api {
namespace {

bool nodes_query(const ExchangePtr& exchange, cluster::NodeListRequest& request) {
    bool resources = false;
    bool os = false;
    bool allocated = false;
    if (!read_flag(exchange, "resources", resources) || !read_flag(exchange, "os", os) ||
        !read_flag(exchange, "allocated", allocated))
        return false;
    request.set_allocated(allocated);
    request.set_resources(resources);
    request.set_os(os);
    return read_query(exchange, *request.mutable_query());
}

void list_nodes(const ExchangePtr& exchange) {
    cluster::NodeListRequest request;
    if (!nodes_query(exchange, request)) return;
    answer_list<cluster::NodeListResponse>(exchange, "Node.List", std::move(request),
                                           &cluster::NodeListResponse::nodes);
}

void get_node(const ExchangePtr& exchange) {
    cluster::NodeGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_node_id(exchange->args[0]);
    ask<cluster::NodeGetResponse>(
        exchange, "Node.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_node()) return on->fail(404, "node not found", meta_headers(response.meta()));
            auto& node = *response.mutable_node();
            node.clear_secret_id();
            node.set_drain(node.has_drain_strategy());
            on->reply_json(model::json::encode(node), meta_headers(response.meta()));
        });
}

void node_allocations(const ExchangePtr& exchange) {
    cluster::NodeGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_node_id(exchange->args[0]);
    ask<cluster::AllocGetManyResponse>(
        exchange, "Node.Allocations", std::move(request), [](const ExchangePtr& on, auto& response) {
            for (auto& alloc : *response.mutable_allocs()) model::fill_legacy_resources(alloc);
            on->reply_json(model::json::encode_list(response.allocs()), meta_headers(response.meta()));
        });
}

// Holders are only those allocations that the caller may see.
void node_devices(const ExchangePtr& exchange) {
    cluster::NodeGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_node_id(exchange->args[0]);
    ask<cluster::AllocGetManyResponse>(
        exchange, "Node.Allocations", request, [request](const ExchangePtr& with, auto& found) mutable {
            request.mutable_query()->set_min_index(0);  // it has waited for the allocations
            ask<cluster::NodeGetResponse>(
                with, "Node.Get", std::move(request),
                [allocs = std::vector<model::Allocation>(found.allocs().begin(), found.allocs().end()),
                 meta = found.meta()](const ExchangePtr& on, auto& got) {
                    on->reply_json(model::json::encode_list(model::device_uses(got.node(), allocs)),
                                   meta_headers(meta));
                });
        });
}

void eligibility(const ExchangePtr& exchange) {
    cluster::NodeUpdateEligibilityRequest request;
    if (!read_body(exchange, request)) return;
    if (!request.node_id().empty() && request.node_id() != exchange->args[0])
        return exchange->fail(400, "Node ID does not match");
    if (request.eligibility() != "eligible" && request.eligibility() != "ineligible")
        return exchange->fail(
            400, fmt::format("invalid scheduling eligibility \"{}\": expected \"eligible\" or \"ineligible\"",
                             request.eligibility()));
    read_write(exchange, *request.mutable_write());
    request.set_node_id(exchange->args[0]);
    ask<cluster::NodeUpdateResponse>(exchange, "Node.UpdateEligibility", std::move(request), answer_json);
}

void purge(const ExchangePtr& exchange) {
    cluster::NodeDeregisterRequest request;
    read_write(exchange, *request.mutable_write());
    request.add_node_ids(exchange->args[0]);
    ask<cluster::NodeUpdateResponse>(exchange, "Node.Deregister", std::move(request), answer_json);
}

void get_pool(const ExchangePtr& exchange) {
    cluster::NameRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_name(exchange->args[0]);
    ask<cluster::NodePoolListResponse>(
        exchange, "NodePools.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (response.pools().empty())
                return on->fail(404, "node pool not found", meta_headers(response.meta()));
            on->reply_json(model::json::encode(response.pools(0)), meta_headers(response.meta()));
        });
}

void put_pool(const ExchangePtr& exchange) {
    cluster::PutNodePoolRequest request;
    if (!read_body(exchange, *request.mutable_pool())) return;
    if (const auto& name = request.pool().name(); !exchange->args.empty() && exchange->args[0] != name)
        return exchange->fail(400,
                              fmt::format("Name is {:?}, but the path names {:?}", name, exchange->args[0]));
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "NodePools.Put", std::move(request), answer_done);
}

void create_intro_token(const ExchangePtr& exchange) {
    cluster::NodeIntroductionRequest request;
    if (!exchange->request.body.empty() && !read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::NodeTokenResponse>(exchange, "NodeIdentities.Introduce", std::move(request),
                                         answer_json);
}

// Goes on only for a caller who may read the pool; after `min_index`, unless that is 0.
template <class Then>
void ask_for_pool(const ExchangePtr& exchange, const cluster::QueryOptions& query, uint64_t min_index,
                  Then then) {
    cluster::NameRequest request;
    *request.mutable_query() = query;
    request.mutable_query()->set_min_index(min_index);
    request.set_name(exchange->args[0]);
    ask<cluster::NodePoolListResponse>(exchange, "NodePools.Get", std::move(request), std::move(then));
}

// By the filter, so that pages are full. The caller's own comes first: errors name places in it.
void keep_to_pool(const std::string& pool, cluster::QueryOptions& query) {
    auto filter = query.filter().empty() ? std::string() : "(" + query.filter() + ") and ";
    filter += "NodePool == ";
    model::json::append_quoted(filter, pool);
    query.set_filter(std::move(filter));
}

void pool_nodes(const ExchangePtr& exchange) {
    cluster::NodeListRequest request;
    if (!nodes_query(exchange, request)) return;
    if (exchange->args[0] != model::kNodePoolAll) keep_to_pool(exchange->args[0], *request.mutable_query());
    ask_for_pool(exchange, request.query(), 0, [request](const ExchangePtr& on, auto&) {
        answer_list<cluster::NodeListResponse>(on, "Node.List", request, &cluster::NodeListResponse::nodes);
    });
}

// Those that name the pool, also where it is "all". For who may read the pool but list no jobs there are
// none.
void pool_jobs(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    keep_to_pool(exchange->args[0], *request.mutable_query());
    const auto answer = [exchange, query = request.query()](Result<cluster::JobListResponse> found) {
        if (found)
            return exchange->reply_json(model::json::encode_list(found->jobs()), meta_headers(found->meta()));
        if (found.error().code() != Code::PermissionDenied) return exchange->fail(found.error());
        ask_for_pool(exchange, query, query.min_index(), [](const ExchangePtr& on, auto& pool) {
            on->reply_json("[]", meta_headers(pool.meta()));
        });
    };
    ask_for_pool(exchange, request.query(), 0, [request, answer](const ExchangePtr& on, auto&) {
        ports::call<cluster::JobListResponse>(on->cluster(), "Job.List", request, answer, on->cancel);
    });
}

constexpr Route kNodeRoutes[] = {
    {"GET", "/v1/nodes", list_nodes},
    {"GET", "/v1/node/pools", rpc<cluster::ListRequest>("NodePools.List").returns("pools")},
    {"GET", "/v1/node/pool/*", get_pool},
    {"PUT", "/v1/node/pools", put_pool},
    {"PUT", "/v1/node/pool/*", put_pool},
    {"DELETE", "/v1/node/pool/*", remove_acl("NodePools.Delete")},
    {"GET", "/v1/node/*/allocations", node_allocations},
    {"GET", "/v1/node/*/drain-plan",
     rpc<cluster::DrainPlanRequest>("Drains.Plan").path("id").returns("plan")},
    {"PUT", "/v1/node/*/drain",
     rpc<cluster::NodeUpdateDrainRequest>("Node.UpdateDrain").body().path("node_id")},
    {"PUT", "/v1/node/*/eligibility", eligibility},
    {"PUT", "/v1/node/*/purge", purge},
    {"GET", "/v1/node/*", get_node},
    {"GET", "/v1/node/*/devices", node_devices},
    {"PUT", "/v1/node/*/evaluate", rpc<cluster::NodeEvaluateRequest>("NodeEvals.Make").path("id")},
    {"GET", "/v1/node/pool/*/nodes", pool_nodes},
    {"GET", "/v1/node/pool/*/jobs", pool_jobs},
    {"PUT", "/v1/acl/identity/client-introduction-token", create_intro_token},
};

}  // namespace

std::span<const Route> node_routes() {
    return kNodeRoutes;
}

}  // namespace drover::api
