// SPDX-License-Identifier: Apache-2.0
// Tests namespaces and quotas on a whole server.
#include <gtest/gtest.h>

#include "proto/cluster/namespaces.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class ServerNamespaces : public ::testing::Test {
 protected:
    void SetUp() override { ASSERT_TRUE(client_.register_node()); }

    // Returns the request's error message, or "" on success.
    template <class Response, class Request>
    std::string refusal(std::string_view method, const Request& request) {
        const auto answer = call_rpc<Response>(server_->port(), method, request);
        return answer ? "" : answer.error().message();
    }
    std::string put(const model::Namespace& one) {
        PutNamespaceRequest request;
        *request.mutable_namespace_() = one;
        return refusal<WriteMeta>("Namespaces.Put", request);
    }
    std::string remove(const std::string& name) {
        DeleteByNameRequest request;
        request.set_name(name);
        return refusal<WriteMeta>("Namespaces.Delete", request);
    }
    std::string put_quota(const std::function<void(model::QuotaSpec&)>& configure) {
        PutQuotaRequest request;
        request.mutable_quota()->set_name("small");
        request.mutable_quota()->add_limits()->set_region("global");
        configure(*request.mutable_quota());
        return refusal<WriteMeta>("Quotas.Put", request);
    }
    std::string allow(int64_t allocations) {
        return put_quota([&](auto& quota) {
            quota.mutable_limits(0)->mutable_region_limit()->set_allocations(allocations);
        });
    }
    int64_t used() {
        const auto usages = ask<QuotaUsagesResponse>(server_->port(), "Quotas.Usages", ListRequest());
        return usages.usages(0).used().begin()->second.region_limit().allocations();
    }
    static model::Job job_in(const std::string& ns, const std::string& id, int64_t count = 1) {
        auto job = testing::service_job(id, count);
        job.set_namespace_(ns);
        return job;
    }
    std::string submit(const model::Job& job) {
        JobRegisterRequest request;
        *request.mutable_job() = job;
        return refusal<JobRegisterResponse>("Job.Register", request);
    }
    void stop(const std::string& ns, const std::string& id) {
        JobDeregisterRequest request;
        request.mutable_write()->set_namespace_(ns);
        request.set_job_id(id);
        ask<JobDeregisterResponse>(server_->port(), "Job.Deregister", request);
    }

    std::unique_ptr<Server> server_ = testing::start();
    FakeClient client_{server_->port()};
};

TEST_F(ServerNamespaces, RestrictDriversAndNetworkModes) {
    EXPECT_EQ(submit(job_in("team", "web")), "job \"web\" is in nonexistent namespace \"team\"");
    model::Namespace team;
    team.set_name("team");
    team.mutable_capabilities()->add_enabled_task_drivers("docker");
    team.mutable_capabilities()->add_enabled_task_drivers("exec");
    ASSERT_EQ(put(team), "");
    EXPECT_EQ(
        submit(job_in("team", "web")),
        "job \"web\": used task driver \"mock\" is not allowed in namespace \"team\"; allowed: docker, exec");
    team.clear_capabilities();
    team.mutable_capabilities()->add_disabled_network_modes("host");
    ASSERT_EQ(put(team), "");
    auto job = job_in("team", "web");
    job.mutable_task_groups(0)->add_networks()->set_mode("host");
    EXPECT_EQ(submit(job),
              "job \"web\": used group network mode \"host\" is not allowed in namespace \"team\"; "
              "allowed: all but host");
    job.mutable_task_groups(0)->mutable_networks(0)->set_mode("bridge");
    EXPECT_EQ(submit(job), "");

    // Revert and plan check the namespace's current restrictions.
    job.set_priority(70);
    ASSERT_EQ(submit(job), "");
    team.mutable_capabilities()->add_disabled_network_modes("bridge");
    ASSERT_EQ(put(team), "");
    JobRevertRequest revert;
    revert.mutable_write()->set_namespace_("team");
    revert.set_job_id("web");
    EXPECT_NE(refusal<JobRegisterResponse>("Job.Revert", revert), "");
    JobPlanRequest plan;
    *plan.mutable_job() = job;
    EXPECT_NE(refusal<JobPlanResponse>("Job.Plan", plan), "");
}

TEST_F(ServerNamespaces, PlaceOnlyWhereTheirIsolationLevelIsEnforced) {
    model::Namespace team;
    team.set_name("team");
    team.set_isolation("restricted");
    ASSERT_EQ(put(team), "");
    ASSERT_EQ(submit(job_in("team", "web")), "");
    const auto placed_with = [&](const char* agent, const char* driver) {
        (*client_.node.mutable_attributes())["drover.isolation"] = agent;
        (*client_.node.mutable_attributes())["driver.mock"] = "1";
        (*client_.node.mutable_attributes())["driver.mock.isolation"] = driver;
        auto& bridge = *client_.node.mutable_node_resources()->add_networks();
        bridge.set_mode("bridge");
        client_.node.mutable_node_resources()->add_node_networks()->set_mode("bridge");
        for (const std::string plugin : {"bridge", "firewall", "host-local", "loopback", "portmap"})
            (*client_.node.mutable_attributes())["plugins.cni.version." + plugin] = "v1.0.0";
        EXPECT_TRUE(client_.register_node());
        advance(kSecond);
        AllocListRequest request;
        request.mutable_query()->set_namespace_("team");
        return ask<AllocListResponse>(server_->port(), "Alloc.List", request).allocs_size();
    };
    EXPECT_EQ(placed_with("", "restricted"), 0) << "an older agent with a newer plugin";
    EXPECT_EQ(placed_with("restricted", "baseline"), 0);
    EXPECT_EQ(placed_with("restricted", "restricted"), 1);
}

TEST_F(ServerNamespaces, LimitWhatTheirJobsMayDeclare) {
    model::Namespace team;
    team.set_name("team");
    team.set_isolation("baseline");
    ASSERT_EQ(put(team), "");
    const auto refuses = [&](const std::function<void(model::Job&)>& change, std::string_view expected) {
        auto job = job_in("team", "web");
        change(job);
        const auto message = submit(job);
        EXPECT_NE(message.find(expected), std::string::npos) << message;
    };
    refuses([](auto& job) { job.set_priority(51); }, "priority");
    refuses([](auto& job) { job.set_type("system"); },
            "type = \"system\" is not allowed at isolation level baseline");
    refuses([](auto& job) { (*job.mutable_meta())["large"] = std::string(10 << 20, 'x'); }, "but at most");
    team.clear_isolation();  // as from a client that does not know the field
    team.set_max_priority(70);
    ASSERT_EQ(put(team), "");
    refuses([](auto& job) { job.mutable_task_groups(0)->mutable_tasks(0)->set_driver("raw_exec"); },
            "level baseline");
    auto job = job_in("team", "web");
    job.set_priority(70);
    EXPECT_EQ(submit(job), "");
}

TEST_F(ServerNamespaces, ChooseTheNodePoolsOfTheirJobs) {
    FakeClient other(server_->port());
    other.node.set_node_pool("gpu");
    ASSERT_TRUE(other.register_node());
    model::Namespace team;
    team.set_name("team");
    team.mutable_node_pool_configuration()->set_default_("gpu");
    team.mutable_node_pool_configuration()->add_allowed("x-*");
    ASSERT_EQ(put(team), "");
    ASSERT_EQ(submit(job_in("team", "web")), "");
    EXPECT_TRUE(other.wait_until([](const auto& allocs) { return allocs.size() == 1; }));
    auto job = job_in("team", "web");
    job.set_node_pool("default");
    EXPECT_EQ(submit(job),
              "job \"web\": node pool \"default\" is not allowed in namespace \"team\"; allowed: gpu, x-*");
    team.mutable_node_pool_configuration()->clear_allowed();
    team.mutable_node_pool_configuration()->add_denied("default");
    ASSERT_EQ(put(team), "");
    job.set_node_pool("all");
    EXPECT_EQ(
        submit(job),
        "job \"web\": node pool \"all\" is not allowed in namespace \"team\"; allowed: all except default");
    team.mutable_node_pool_configuration()->add_allowed("gpu");
    EXPECT_NE(put(team), "");
}

TEST_F(ServerNamespaces, AreDeletedWhenNothingIsLeftInThem) {
    EXPECT_EQ(remove("default"), "can not delete default namespace");
    EXPECT_EQ(remove("team"), "namespace not found");
    model::Namespace team;
    team.set_name("team");
    ASSERT_EQ(put(team), "");
    ASSERT_EQ(submit(job_in("team", "web")), "");
    VariableWriteRequest write;
    write.mutable_variable()->set_namespace_("team");
    write.mutable_variable()->set_path("a");
    (*write.mutable_variable()->mutable_items())["b"] = "c";
    ask<VariableWriteResponse>(server_->port(), "Variable.Write", write);
    client_.wait_for_allocs(1);
    EXPECT_EQ(remove("team"),
              "namespace \"team\" has non-terminal allocations in regions: global\n"
              "namespace \"team\" has non-terminal jobs in regions: global\n"
              "namespace \"team\" has variables associated with it in regions: global");
    write.set_action(VariableWriteRequest::DELETE);
    ask<VariableWriteResponse>(server_->port(), "Variable.Write", write);
    stop("team", "web");
    EXPECT_TRUE(eventually([&] { return remove("team").empty(); }));
    write.set_action(VariableWriteRequest::PUT);
    EXPECT_EQ(refusal<VariableWriteResponse>("Variable.Write", write), "nonexistent namespace \"team\"");
}

TEST_F(ServerNamespaces, BlockJobsThatExceedTheQuota) {
    model::Namespace team;
    team.set_name("team");
    team.set_quota("small");
    EXPECT_EQ(put(team), "namespace \"team\": quota \"small\" does not exist");
    ASSERT_EQ(allow(2), "");
    ASSERT_EQ(put(team), "");
    ASSERT_EQ(submit(job_in("team", "web", 3)), "");
    const std::string why = "allocations of quota small: 1 requested, 2 allowed, 2 used";
    EvalListRequest of_team;
    of_team.mutable_query()->set_namespace_("team");
    EXPECT_TRUE(eventually([&] {
        const auto evals = ask<EvalListResponse>(server_->port(), "Eval.List", of_team).evals();
        return std::any_of(evals.begin(), evals.end(), [&](const auto& eval) {
            return eval.status() == "blocked" && eval.quota_limit_reached() == "small" &&
                   eval.failed_tg_allocs().at("g").quota_exhausted(0) == why;
        });
    }));
    JobPlanRequest plan;
    *plan.mutable_job() = job_in("team", "more");
    const auto planned = ask<JobPlanResponse>(server_->port(), "Job.Plan", plan);
    EXPECT_EQ(planned.failed_tg_allocs().at("g").quota_exhausted(0), why);
    ASSERT_EQ(allow(3), "");
    EXPECT_EQ(client_.wait_for_allocs(3).size(), 3u);
    // Without the quota there is no limit.
    ASSERT_EQ(submit(job_in("team", "more")), "");
    team.clear_quota();
    ASSERT_EQ(put(team), "");
    EXPECT_EQ(client_.wait_for_allocs(4).size(), 4u);
}

TEST_F(ServerNamespaces, EnforceASharedQuotaAcrossManyJobs) {
    constexpr int kJobs = 40, kAllowed = 7;
    ASSERT_EQ(allow(kAllowed), "");
    for (const char* name : {"east", "west"}) {  // both namespaces share the quota
        model::Namespace one;
        one.set_name(name);
        one.set_quota("small");
        ASSERT_EQ(put(one), "");
    }
    for (int i = 0; i < kJobs; ++i)
        ASSERT_EQ(submit(job_in(i % 2 ? "east" : "west", fmt::format("job{}", i))), "");
    const auto settled = [&](size_t placed) {
        return eventually([&] {
            EXPECT_LE(used(), kAllowed);
            return client_.allocs().size() == placed && used() == kAllowed;
        });
    };
    EXPECT_TRUE(settled(kAllowed));
    const auto first = client_.allocs().front();
    stop(first.namespace_(), first.job_id());
    advance(kSecond);
    EXPECT_TRUE(settled(kAllowed)) << "a stopping allocation still counts";
    ASSERT_TRUE(client_.report({first}, "complete"));
    EXPECT_TRUE(settled(kAllowed + 1)) << "another takes its place";
}

TEST_F(ServerNamespaces, RejectInvalidQuotas) {
    EXPECT_EQ(put_quota([](auto& quota) { quota.mutable_limits(0)->clear_region(); }),
              "quota \"small\": a limit has no region");
    EXPECT_EQ(put_quota([](auto& quota) {
                  auto& storage = *quota.mutable_limits(0)->mutable_region_limit()->mutable_storage();
                  (*storage.mutable_map_value()->mutable_fields())["VariablesMB"].set_int_value(5);
              }),
              "quota \"small\", region \"global\": Storage cannot be limited (allowed: CPU, Cores, MemoryMB, "
              "MemoryMaxMB, DiskMB, Ports, StoredMB, Devices, Allocations)");
    EXPECT_EQ(put_quota([](auto& quota) {  // API clients send 0 for an unset limit
                  auto& storage = *quota.mutable_limits(0)->mutable_region_limit()->mutable_storage();
                  (*storage.mutable_map_value()->mutable_fields())["VariablesMB"].set_int_value(0);
              }),
              "");
    model::Namespace team;
    team.set_name("team");
    team.set_quota("small");
    ASSERT_EQ(put(team), "");
    DeleteByNameRequest remove;
    remove.set_name("small");
    EXPECT_EQ(refusal<WriteMeta>("Quotas.Delete", remove), "quota \"small\" is used by namespaces: team");
}

}  // namespace
}  // namespace drover::server
