// SPDX-License-Identifier: Apache-2.0
// Tests the DNS and Consul API ports against a fake cluster.
#include "api/discovery/discovery.h"

#include <gtest/gtest.h>

#include <future>

#include "api/discovery/dns/message.h"
#include "api/discovery/testing/fake_cluster.h"
#include "api/testing/http_fixture.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::discovery {
namespace {

using api::testing::Wire;
using discovery::testing::node;
using discovery::testing::service;

class DiscoveryTest : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        cluster_.set_nodes({node("n1", "worker-1", "198.51.100.7")});
        cluster_.set_services({service("web", "a", "192.0.2.1", 8001, {"v1", "blue"}),
                               service("web", "b", "192.0.2.2", 8002, {"v1"}, model::kServiceCritical),
                               service("db", "c", "192.0.2.3", 5432)});
        auto listening = Discovery::listen({HostPort{"127.0.0.1", 0}, HostPort{"127.0.0.1", 0}});
        ASSERT_TRUE(listening) << listening.error().message();
        discovery_ = std::move(*listening);
    }
    void serve() { discovery_->serve(cluster_, "", {"n1", "worker-1", "dc1", "198.51.100.7", true}); }

    std::string ask(std::string_view method, std::string_view target) {
        Wire wire(discovery_->consul_port());
        wire.send(fmt::format("{} {} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", method, target));
        return wire.receive();
    }
    std::string get(std::string_view target) { return ask("GET", target); }
    std::string body(std::string_view target) {
        const auto answer = get(target);
        EXPECT_HAS(answer, "HTTP/1.1 200 ");
        return answer.substr(answer.find("\r\n\r\n") + 4);
    }
    static uint64_t index_of(const std::string& answer) {
        const auto at = answer.find("X-Consul-Index: ") + 16;
        return parse_uint(answer.substr(at, answer.find('\r', at) - at)).value_or(0);
    }

    testing::FakeCluster cluster_;
    std::unique_ptr<Discovery> discovery_;
};

TEST_F(DiscoveryTest, ServesConsulsReadEndpoints) {
    serve();
    EXPECT_EQ(body("/v1/catalog/services"), R"({"db":[],"web":["blue","v1"]})");
    EXPECT_EQ(body("/v1/catalog/datacenters"), R"(["dc1"])");
    EXPECT_HAS(body("/v1/catalog/nodes"), R"("Node":"worker-1")");
    EXPECT_HAS(body("/v1/catalog/node/worker-1"), R"("Services":{"a":{)");
    EXPECT_EQ(body("/v1/catalog/node/nosuch"), "null");
    EXPECT_HAS(body("/v1/catalog/service/db"), R"("ServicePort":5432)");
    EXPECT_EQ(body("/v1/catalog/service/nosuch"), "[]");
    EXPECT_HAS(body("/v1/health/service/web"), R"("Port":8002)");
    EXPECT_EQ(body("/v1/health/service/web?passing").find(R"("Port":8002)"), std::string::npos);
    EXPECT_HAS(body("/v1/health/state/critical"), R"("CheckID":"b:alive")");
    EXPECT_HAS(body("/v1/agent/self"), R"("Datacenter":"dc1")");
}

TEST_F(DiscoveryTest, FiltersByTagExpressionAndDatacenter) {
    serve();
    EXPECT_HAS(body("/v1/catalog/service/web?tag=v1&tag=blue"), R"("ServiceID":"a")");
    EXPECT_EQ(body("/v1/catalog/service/web?tag=v1&tag=red"), "[]");
    EXPECT_EQ(body("/v1/catalog/services?filter=%22blue%22+in+ServiceTags"), R"({"web":["blue","v1"]})");
    EXPECT_EQ(body("/v1/health/service/web?filter=Service.Port+%3D%3D+1"), "[]");
    EXPECT_EQ(body("/v1/catalog/service/web?node-meta=node_class:small"), "[]");
    EXPECT_HAS(body("/v1/catalog/service/web?node-meta=node_class:big&dc=dc1"), R"("ServiceID":"a")");
    EXPECT_HAS(get("/v1/catalog/service/web?dc=mars"), "No path to datacenter");
    EXPECT_HAS(get("/v1/catalog/service/web?filter=Nosuch+%3D%3D+1"), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/health/state/odd"), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/catalog/services?index=x"), "HTTP/1.1 400 ");
}

TEST_F(DiscoveryTest, NamespacesAreNeverMerged) {
    const auto red = testing::in_namespace("red", service("web", "r", "192.0.2.9", 9, {"red"}));
    cluster_.set_services({service("web", "a", "192.0.2.1", 8001, {"v1"}), red});
    serve();
    EXPECT_EQ(body("/v1/catalog/services"), R"({"web":["v1"]})");
    EXPECT_EQ(body("/v1/catalog/services?ns=red"), R"({"web":["red"]})");
    EXPECT_EQ(body("/v1/catalog/services?ns=nosuch"), "{}");
    EXPECT_HAS(get("/v1/catalog/services?ns=*"), "HTTP/1.1 400 ");
    for (const char* path :
         {"catalog/service/web", "catalog/node/worker-1", "catalog/node-services/worker-1",
          "health/service/web", "health/checks/web", "health/node/worker-1", "health/state/any"}) {
        const auto unqualified = body(fmt::format("/v1/{}", path));
        const auto qualified = body(fmt::format("/v1/{}?ns=red", path));
        EXPECT_HAS(unqualified, R"("Namespace":"default")");
        EXPECT_EQ(unqualified.find(R"("red")"), std::string::npos) << path;
        EXPECT_HAS(qualified, R"("Namespace":"red")");
        EXPECT_EQ(qualified.find(R"("v1")"), std::string::npos) << path;
    }

    // Removing "web" from the default namespace makes the unqualified name resolve to namespace "red". That
    // wakes a blocking query, although the service in "red" has not changed.
    const auto index = index_of(get("/v1/catalog/service/web"));
    cluster_.set_services({red});
    EXPECT_HAS(body(fmt::format("/v1/catalog/service/web?index={}", index)), R"("ServiceID":"r")");
    EXPECT_EQ(index_of(get("/v1/catalog/service/web?ns=red")), index);
}

TEST_F(DiscoveryTest, RefusesAPageWhoseNameResolvesToTheLoopback) {
    serve();
    for (const auto& [host, status] :
         {std::pair{"page.example", "HTTP/1.1 403 "}, {"localhost", "HTTP/1.1 200 "}}) {
        Wire wire(discovery_->consul_port());
        wire.send(
            fmt::format("GET /v1/catalog/services HTTP/1.1\r\nHost: {}\r\nUser-Agent: Mozilla/5.0\r\n"
                        "Connection: close\r\n\r\n",
                        host));
        EXPECT_HAS(wire.receive(), status);
    }
}

TEST_F(DiscoveryTest, ExplainsUnsupportedEndpoints) {
    serve();
    EXPECT_HAS(get("/v1/kv/a/b"), "HTTP/1.1 501 ");
    EXPECT_HAS(get("/v1/kv/a/b"), "no key-value store");
    EXPECT_HAS(ask("PUT", "/v1/agent/service/register"), "only jobs can register services");
    EXPECT_HAS(get("/v1/coordinate/nodes"), "HTTP/1.1 501 ");
    EXPECT_HAS(get("/"), "HTTP/1.1 404 ");
}

TEST_F(DiscoveryTest, ABlockingQueryWakesOnlyForItsService) {
    serve();
    const auto index = index_of(get("/v1/health/service/web"));
    const auto all = index_of(get("/v1/catalog/services"));
    const auto none = index_of(get("/v1/health/service/new"));
    auto waiting = std::async(std::launch::async,
                              [&] { return get(fmt::format("/v1/health/service/web?index={}", index)); });
    auto for_new = std::async(std::launch::async,
                              [&] { return get(fmt::format("/v1/health/service/new?index={}", none)); });
    // A change to another service wakes only queries for the whole catalog.
    cluster_.set_services({service("web", "a", "192.0.2.1", 8001),
                           service("web", "b", "192.0.2.2", 8002, {}, "critical"),
                           service("db", "c", "192.0.2.3", 5432, {}, "critical")});
    get(fmt::format("/v1/catalog/services?index={}", all));
    EXPECT_EQ(index_of(get("/v1/health/service/web")), index);
    EXPECT_EQ(waiting.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
    cluster_.set_services({service("web", "a", "192.0.2.1", 8001), service("new", "d", "192.0.2.4", 9)});
    const auto answer = waiting.get();
    EXPECT_GT(index_of(answer), index);
    EXPECT_EQ(answer.find("8002"), std::string::npos);
    const auto found = for_new.get();
    EXPECT_HAS(found, "\"Port\":9");
    // On timeout, the query returns the current state.
    EXPECT_EQ(index_of(get(fmt::format("/v1/health/service/web?index={}&wait=1ms", index_of(answer)))),
              index_of(answer));
}

TEST_F(DiscoveryTest, ServesFromTheCacheDuringAnOutage) {
    serve();
    const auto index = index_of(get("/v1/catalog/services"));
    cluster_.set_unreachable(true);
    EXPECT_EQ(index_of(get("/v1/catalog/services")), index);
    cluster_.set_services({service("web", "a", "192.0.2.1", 8001)});
    cluster_.set_unreachable(false);
    EXPECT_EQ(body(fmt::format("/v1/catalog/services?index={}", index)), R"({"web":[]})");
}

TEST_F(DiscoveryTest, KeepsTheInstancesOfANodeThatARestoreWaitsFor) {
    auto missing = node("n1", "worker-1", "198.51.100.7");
    missing.set_status(std::string(model::kNodeStatusInit));
    cluster_.set_nodes({missing});
    serve();
    const auto index = index_of(get("/v1/catalog/nodes"));
    cluster_.await_node("n1");
    ASSERT_GT(index_of(get(fmt::format("/v1/catalog/nodes?index={}", index))), index);
    EXPECT_HAS(body("/v1/health/service/db?passing"), R"("Port":5432)");
}

TEST_F(DiscoveryTest, ShutdownFailsBlockedQueries) {
    serve();
    Wire waiting(discovery_->consul_port());
    waiting.send(fmt::format("GET /v1/catalog/services?index={} HTTP/1.1\r\nHost: x\r\n\r\n",
                             index_of(get("/v1/catalog/services"))));
    Wire idle(discovery_->dns_port());
    get("/v1/catalog/services");
    discovery_.reset();
    EXPECT_TRUE(waiting.receive().starts_with("HTTP/1.1 503 "));
}

TEST_F(DiscoveryTest, ReportsAnAddressInUse) {
    const auto port = discovery_->dns_port();
    const auto second = Discovery::listen({std::nullopt, HostPort{"127.0.0.1", port}});
    ASSERT_FALSE(second);
    EXPECT_EQ(second.error().code(), Code::AlreadyExists);
    EXPECT_HAS(second.error().message(), fmt::format("127.0.0.1:{} for DNS", port));
}

// Returns an A query for web.service.consul in wire format.
std::string question() {
    return std::string("\x12\x34\x01\0\0\x01\0\0\0\0\0\0\3web\7service\6consul\0\0\1\0\1", 36);
}

TEST_F(DiscoveryTest, ServesDnsOverUdpAndTcp) {
    serve();
    get("/v1/catalog/services");  // waits until the catalog is loaded
    const UniqueFd packets(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(discovery_->dns_port());
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ASSERT_EQ(::connect(packets.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    ASSERT_EQ(::send(packets.get(), "junk", 4, 0), 4);  // gets no answer
    ASSERT_EQ(::send(packets.get(), question().data(), question().size(), 0), 36);
    pollfd entry{packets.get(), POLLIN, 0};
    ASSERT_EQ(::poll(&entry, 1, 60'000), 1);
    std::array<char, 600> bytes{};
    const auto size = ::recv(packets.get(), bytes.data(), bytes.size(), 0);
    const std::string answer(bytes.data(), static_cast<size_t>(std::max<ssize_t>(size, 0)));
    EXPECT_TRUE(answer.starts_with("\x12\x34"));
    EXPECT_TRUE(answer.ends_with(std::string("\0\4\xc0\0\2\1", 6)));

    Wire stream(discovery_->dns_port());
    const std::string framed = std::string("\0\x24", 2) + question();
    for (int i = 0; i < 2; ++i) {
        stream.send(framed.substr(0, 9));
        stream.send(framed.substr(9));
        EXPECT_EQ(stream.receive(answer).substr(2), answer);
    }
}

}  // namespace
}  // namespace drover::discovery
