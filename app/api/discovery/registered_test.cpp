// SPDX-License-Identifier: Apache-2.0
// Tests that a service registered with a real server appears in discovery.
#include "api/discovery/discovery.h"
#include "api/testing/http_fixture.h"
#include "server-lite/testing/server_fixture.h"
#include "tests/support/eventually.h"

namespace drover::discovery {
namespace {

namespace fixture = server::testing;

TEST(Registered, InstancesAreFoundUntilTheyAreGone) {
    const auto cluster = fixture::start_threaded();
    fixture::FakeClient client(cluster->port());
    ASSERT_TRUE(client.register_node());
    fixture::run(*cluster, fixture::service_job("shop", 1));
    client.wait_until([](const auto& allocs) { return !allocs.empty(); });
    ASSERT_TRUE(client.report(client.allocs(), "running"));

    auto discovery = Discovery::listen({HostPort{"127.0.0.1", 0}, std::nullopt});
    ASSERT_TRUE(discovery) << discovery.error().message();
    (*discovery)->serve(cluster->port(), "", {});
    auto eventually_returns = [&](const std::string& path, const std::string& body) {
        return test_support::eventually([&] {
            api::testing::Wire wire((*discovery)->consul_port());
            wire.send(fmt::format("GET {} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", path));
            return wire.receive().find(body) != std::string::npos;
        });
    };
    cluster::NodeUpdateServicesRequest request;
    request.set_node_id(client.node.id());
    request.set_secret_id(client.node.secret_id());
    auto update = [&] {
        return fixture::ask<cluster::NodeUpdateServicesResponse>(cluster->port(), "Node.UpdateServices",
                                                                 request);
    };
    auto& web = *request.add_services();
    web.set_id("web-1");
    web.set_service_name("web");
    web.set_alloc_id(client.allocs().front().id());
    web.set_address("192.0.2.1");
    web.set_port(8080);
    EXPECT_TRUE(update().not_taken().empty());
    EXPECT_TRUE(eventually_returns("/v1/health/service/web?passing", "\"Port\":8080"));
    auto& check = *web.add_checks();
    check.set_name("alive");
    check.set_status("critical");
    EXPECT_TRUE(update().not_taken().empty());
    EXPECT_TRUE(eventually_returns("/v1/health/service/web?passing", "\r\n\r\n[]"));
    request.clear_services();
    request.add_removed("web-1");
    update();
    EXPECT_TRUE(eventually_returns("/v1/catalog/services", "\r\n\r\n{}"));
}

}  // namespace
}  // namespace drover::discovery
