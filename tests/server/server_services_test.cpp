// SPDX-License-Identifier: Apache-2.0
// Tests registering and querying services in the catalog.
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace testing;

class ServicesTest : public ::testing::Test {
 protected:
    // Runs a job with `count` allocations on the client's node.
    void run_job(const std::string& id, int64_t count) {
        run(*server_, service_job(id, count));
        client_.wait_until(
            [&](const auto&) { return allocs_of_job(id).size() == static_cast<size_t>(count); });
        EXPECT_TRUE(client_.report(allocs_of_job(id), "running"));
    }
    std::vector<model::Allocation> allocs_of_job(const std::string& id) {
        std::vector<model::Allocation> out;
        for (const auto& alloc : client_.allocs())
            if (alloc.job_id() == id) out.push_back(alloc);
        return out;
    }
    static model::ServiceRegistration service(const model::Allocation& alloc,
                                              const std::string& name = "web") {
        model::ServiceRegistration out;
        out.set_id(fmt::format("_nomad-task-{}-group-g-{}-http", alloc.id(), name));
        out.set_service_name(name);
        out.set_alloc_id(alloc.id());
        out.set_address("192.0.2.1");
        out.set_port(8080);
        out.add_tags("v1");
        return out;
    }
    cluster::NodeUpdateServicesResponse update(const std::vector<model::ServiceRegistration>& services,
                                               bool all = false) {
        cluster::NodeUpdateServicesRequest request;
        request.set_node_id(client_.node.id());
        request.set_secret_id(client_.node.secret_id());
        request.mutable_services()->Assign(services.begin(), services.end());
        request.set_all(all);
        return ask<cluster::NodeUpdateServicesResponse>(server_->port(), "Node.UpdateServices", request);
    }
    cluster::ServiceInstancesResponse instances(
        const std::function<void(cluster::ServiceInstancesRequest&)>& change = nullptr) {
        cluster::ServiceInstancesRequest request;
        request.set_service_name("web");
        if (change) change(request);
        return ask<cluster::ServiceInstancesResponse>(server_->port(), "Service.Instances", request);
    }
    // Starts a blocking query, runs `act`, and returns the query's response.
    cluster::ServiceInstancesResponse after(const std::function<void()>& act) {
        cluster::ServiceInstancesRequest request;
        request.set_service_name("web");
        request.mutable_query()->set_min_index(instances().meta().index());
        std::promise<cluster::ServiceInstancesResponse> promise;
        ports::call<cluster::ServiceInstancesResponse>(server_->port(), "Service.Instances", request,
                                                       [&](auto r) { promise.set_value(std::move(*r)); });
        act();
        return await(promise.get_future());
    }

    TempDir dir_;
    std::unique_ptr<Server> server_ = start(dir_.path);
    FakeClient client_{server_->port()};
    void SetUp() override { ASSERT_TRUE(client_.register_node()); }
};

TEST_F(ServicesTest, AreListedWithTheirAllocationsDetails) {
    run_job("shop", 2);
    const auto allocs = allocs_of_job("shop");
    auto first = service(allocs[0]);
    auto& check = *first.add_checks();
    check.set_name("alive");
    check.set_status("critical");
    check.set_output(std::string(5000, 'x'));
    auto second = service(allocs[1]);
    second.add_tags("blue");
    EXPECT_TRUE(update({first, second}).not_taken().empty());

    const auto found = instances();
    ASSERT_EQ(found.services_size(), 2);
    for (const auto& s : found.services()) {
        EXPECT_EQ(s.job_id(), "shop");
        EXPECT_EQ(s.namespace_(), "default");
        EXPECT_EQ(s.datacenter(), "dc1");
        EXPECT_EQ(s.node_id(), client_.node.id());
        EXPECT_EQ(s.status(), s.id() == first.id() ? "critical" : "passing");
        if (s.id() == first.id()) {
            EXPECT_EQ(s.checks(0).output().size(), 4096u);
        }
    }
    const auto listed =
        ask<cluster::ServiceListResponse>(server_->port(), "Service.List", cluster::ListRequest());
    ASSERT_EQ(listed.namespaces_size(), 1);
    EXPECT_EQ(listed.namespaces(0).services(0).service_name(), "web");
    EXPECT_EQ(listed.namespaces(0).services(0).tags_size(), 2);

    // An identical registration does not advance the query index, but a status change does.
    EXPECT_EQ(update({first, second}).meta().index(), found.meta().index() + 1);
    EXPECT_EQ(instances().meta().index(), found.meta().index());
    first.mutable_checks(0)->set_status("passing");
    const auto passing = after([&] { update({first}); });
    for (const auto& s : passing.services()) EXPECT_EQ(s.status(), "passing");
}

TEST_F(ServicesTest, AreRemovedWithTheirAllocationsAndNodes) {
    run_job("shop", 3);
    const auto allocs = allocs_of_job("shop");
    update({service(allocs[0]), service(allocs[1]), service(allocs[2])});
    EXPECT_EQ(after([&] { client_.report({allocs[0]}, "complete"); }).services_size(), 2);
    const auto late = update({service(allocs[0]), service(allocs[1])});
    EXPECT_EQ(late.not_taken_size(), 1);
    EXPECT_TRUE(late.not_taken().contains(service(allocs[0]).id()));
    EXPECT_EQ(instances().services_size(), 2);

    cluster::NodeUpdateStatusRequest status;
    status.set_node_id(client_.node.id());
    status.set_secret_id(client_.node.secret_id());
    status.set_status("down");
    EXPECT_EQ(after([&] {
                  ask<cluster::NodeHeartbeatResponse>(server_->port(), "Node.UpdateStatus", status);
              }).services_size(),
              0);
}

TEST_F(ServicesTest, AFullSyncReplacesANodesServices) {
    run_job("shop", 2);
    const auto allocs = allocs_of_job("shop");
    update({service(allocs[0]), service(allocs[0], "admin"), service(allocs[1])});
    server_->stop();
    server_ = nullptr;  // the catalog must survive a restart
    server_ = start(dir_.path);
    EXPECT_EQ(instances().services_size(), 2);
    update({service(allocs[1])}, true);
    EXPECT_EQ(instances([](auto& r) { r.clear_service_name(); }).services_size(), 1);
}

TEST_F(ServicesTest, AnInvalidRegistrationDoesNotBlockOthers) {
    run_job("shop", 1);
    const auto alloc = allocs_of_job("shop")[0];
    auto bad = service(alloc, "bad");
    bad.set_port(70000);
    const auto response = update({bad, service(alloc)});
    ASSERT_EQ(response.not_taken_size(), 1);
    EXPECT_EQ(response.not_taken().at(bad.id()), "invalid Port 70000: expected 0 to 65535");
    EXPECT_EQ(instances().services_size(), 1);

    cluster::NodeUpdateServicesRequest stranger;
    stranger.set_node_id(client_.node.id());
    stranger.set_secret_id("guessed");
    stranger.set_all(true);
    const auto refused =
        call_rpc<cluster::NodeUpdateServicesResponse>(server_->port(), "Node.UpdateServices", stranger);
    EXPECT_FALSE(refused);
    EXPECT_EQ(instances().services_size(), 1);
}

TEST_F(ServicesTest, TheSameKeyIsGivenTheSameInstances) {
    constexpr int kCount = 10;
    run_job("shop", kCount);
    std::vector<model::ServiceRegistration> all;
    for (const auto& alloc : allocs_of_job("shop")) all.push_back(service(alloc));
    update(all);
    auto chosen = [&](const std::string& text) {
        std::set<std::string> ids;
        const auto found = instances([&](auto& r) { r.set_choose(text); });
        for (const auto& s : found.services()) ids.insert(s.alloc_id());
        return ids;
    };
    std::set<std::string> seen;
    for (int i = 0; i < 100; ++i) seen.merge(chosen(fmt::format("1|key-{}", i)));
    EXPECT_EQ(seen.size(), static_cast<size_t>(kCount)) << "every instance is somebody's";
    EXPECT_EQ(chosen("99|k").size(), static_cast<size_t>(kCount));
    const auto three = chosen("3|k");
    EXPECT_EQ(three.size(), 3u);
    EXPECT_EQ(chosen("3|k"), three);
    for (const auto& alloc : allocs_of_job("shop"))
        if (!three.contains(alloc.id())) client_.report({alloc}, "failed");
    EXPECT_EQ(chosen("3|k"), three) << "others came and went";
}

TEST_F(ServicesTest, AreFilteredAndPaged) {
    run_job("shop", 5);
    std::vector<model::ServiceRegistration> all;
    for (const auto& alloc : allocs_of_job("shop")) all.push_back(service(alloc));
    all[3].add_tags("blue");
    update(all);
    EXPECT_EQ(instances([](auto& r) { r.mutable_query()->set_filter("\"blue\" in Tags"); }).services_size(),
              1);
    std::set<std::string> seen;
    std::string next;
    int pages = 0;
    do {
        const auto page = instances([&](auto& r) {
            r.mutable_query()->set_per_page(2);
            r.mutable_query()->set_next_token(next);
        });
        for (const auto& s : page.services()) EXPECT_TRUE(seen.insert(s.id()).second);
        next = page.meta().next_token();
        ++pages;
    } while (!next.empty() && pages < 10);
    EXPECT_EQ(seen.size(), 5u);
    EXPECT_EQ(pages, 3);
}

}  // namespace
}  // namespace drover::server
