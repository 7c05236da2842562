// SPDX-License-Identifier: Apache-2.0
// Fake namespaces, quotas and node pools for testing command output.
#pragma once
#include "api/testing/fake_ports.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/node_pools.pb.h"

namespace drover::cli::testing {

inline model::QuotaSpec small_quota() {
    model::QuotaSpec quota;
    quota.set_name("small");
    quota.set_description("For experiments");
    auto& limit = *quota.add_limits();
    limit.set_region("global");
    limit.set_hash("hash");
    limit.mutable_region_limit()->set_cpu(1000);
    limit.mutable_region_limit()->set_memory_mb(-1);
    limit.mutable_region_limit()->add_devices()->set_name("nvidia/gpu");
    limit.mutable_region_limit()->mutable_devices(0)->set_count(4);
    return quota;
}

inline model::Namespace team_namespace() {
    model::Namespace team;
    team.set_name("team");
    team.set_description("Of a team");
    team.set_quota("small");
    team.mutable_capabilities()->add_disabled_task_drivers("raw_exec");
    team.mutable_node_pool_configuration()->set_default_("dev");
    team.mutable_node_pool_configuration()->add_allowed("default");
    (*team.mutable_meta())["owner"] = "alice";
    return team;
}

// Installs fake RPC handlers. Most write RPCs fail on purpose, with the request as the error message, so that
// the command's output shows what it sent.
inline void fake_namespaces(api::testing::FakeCluster& cluster) {
    using namespace cluster;
    cluster.on<PutNamespaceRequest, WriteMeta>("Namespaces.Put", [](const auto& r) -> Result<WriteMeta> {
        if (r.namespace_().name() == "new") return WriteMeta();
        return Error(Code::InvalidArgument, r.namespace_().ShortDebugString());
    });
    cluster.on<DeleteByNameRequest, WriteMeta>("Namespaces.Delete", [](const auto& r) -> Result<WriteMeta> {
        if (r.name() == "team") return WriteMeta();
        return Error(Code::InvalidArgument, "can not delete default namespace");
    });
    cluster.on<PutQuotaRequest, WriteMeta>("Quotas.Put", [](const auto& r) -> Result<WriteMeta> {
        return Error(Code::InvalidArgument, r.quota().ShortDebugString());
    });
    cluster.on<DeleteByNameRequest, WriteMeta>("Quotas.Delete",
                                               [](const auto&) -> Result<WriteMeta> { return WriteMeta(); });
    cluster.on<ListRequest, QuotaListResponse>("Quotas.List", [](const auto& r) -> Result<QuotaListResponse> {
        QuotaListResponse response;
        if (std::string("small").starts_with(r.query().prefix())) *response.add_quotas() = small_quota();
        return response;
    });
    cluster.on<ListRequest, QuotaUsagesResponse>(
        "Quotas.Usages", [](const auto&) -> Result<QuotaUsagesResponse> {
            QuotaUsagesResponse response;
            auto& usage = *response.add_usages();
            usage.set_name("small");
            auto& used = (*usage.mutable_used())["aGFzaA=="];
            used = small_quota().limits(0);
            used.mutable_region_limit()->set_cpu(250);
            used.mutable_region_limit()->set_memory_mb(0);
            used.mutable_region_limit()->mutable_devices(0)->set_count(1);
            return response;
        });
    cluster.on<ListRequest, NodePoolListResponse>(
        "NodePools.List", [](const auto&) -> Result<NodePoolListResponse> {
            NodePoolListResponse response;
            for (const auto& [name, description] :
                 {std::pair("all", "Node pool with all nodes in the cluster."),
                  std::pair("default", "Default node pool.")}) {
                auto& pool = *response.add_pools();
                pool.set_name(name);
                pool.set_description(description);
            }
            return response;
        });
}

}  // namespace drover::cli::testing
