// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/consul_source.h"

#include <gtest/gtest.h>

#include "agent/integrations/consul/client.h"
#include "base/clock.h"
#include "http/testing/server.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

using http::testing::Peer;
using http::testing::Server;
using templates::Dependency;
using templates::DependencyData;
using Kind = Dependency::Kind;

TEST(ConsulSource, MapsDependenciesToApiPaths) {
    EXPECT_EQ(consul_path({.kind = Kind::ConsulKey, .name = "app/a b", .place = "dc2"}),
              "/v1/kv/app/a%20b?raw&dc=dc2");
    EXPECT_EQ(consul_path({.kind = Kind::ConsulKeys, .name = "app/"}), "/v1/kv/app/?recurse");
    EXPECT_EQ(
        consul_path({.kind = Kind::ConsulHealth, .name = "web", .region = "_agent", .parameters = {"ns=a"}}),
        "/v1/health/service/web?ns=a&near=_agent");
    EXPECT_EQ(consul_path({.kind = Kind::ConsulServices}), "/v1/catalog/services");
    EXPECT_EQ(consul_path({.kind = Kind::ConsulCaLeaf, .name = "web"}), "/v1/agent/connect/ca/leaf/web");
    EXPECT_EQ(consul_path({.kind = Kind::Service, .name = "web"}), "");
    EXPECT_EQ(consul_path({.kind = Kind::VaultSecret, .name = "a"}), "");
}

class ConsulSourceTest : public ::testing::Test {
 protected:
    // Returns "index: text", "index: absent" or the error message.
    std::string fetch(const Server& server, const Dependency& question, uint64_t index = 0) {
        agentconfig::AgentConfig config;
        config.add_consul()->set_address(fmt::format("127.0.0.1:{}", server.port()));
        io.restart();
        std::string out;
        fetch_from_consul({*ConsulClient::create(config)}, boost::asio::make_strand(io), question, index,
                          cancel, [&](uint64_t seen, const Result<DependencyData>& answer) {
                              out = !answer ? answer.error().message()
                                    : answer->state == DependencyData::State::Absent
                                        ? fmt::format("{}: absent", seen)
                                        : fmt::format("{}: {}", seen, answer->text);
                          });
        EXPECT_EQ(out, "");
        io.run();
        return out;
    }

    // Outlives the test's server, whose thread may release a cancelled query and its timer.
    boost::asio::io_context io;
    const std::shared_ptr<ports::CancelToken> cancel = std::make_shared<ports::CancelToken>();
};

TEST_F(ConsulSourceTest, UsesBlockingQueries) {
    std::string request;
    Server server([&](Peer& peer) {
        while (!(request = peer.read_request()).empty()) {
            const bool waits = request.find("index=7&wait=5m0s") != std::string::npos;
            peer.answer(waits ? "new" : "old", "200 OK",
                        waits ? "X-Consul-Index: 9\r\n" : "X-Consul-Index: 7\r\n");
        }
    });
    const Dependency key{.kind = Kind::ConsulKey, .name = "app"};
    EXPECT_EQ(fetch(server, key), "7: old");
    EXPECT_EQ(fetch(server, key, 7), "9: new");
    EXPECT_EQ(fetch(server, key, 20), "0: old");  // Consul's index went backwards
}

TEST_F(ConsulSourceTest, DistinguishesMissingFromDenied) {
    Server server([&](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            const bool secret = request.find("secret") != std::string::npos;
            peer.answer(secret ? "Permission denied" : "", secret ? "403 Forbidden" : "404 Not Found",
                        "X-Consul-Index: 3\r\n");
        }
    });
    EXPECT_EQ(fetch(server, {.kind = Kind::ConsulKey, .name = "none"}), "3: absent");
    EXPECT_EQ(fetch(server, {.kind = Kind::ConsulKeys, .name = "none"}), "3: []");
    EXPECT_EQ(fetch(server, {.kind = Kind::ConsulKey, .name = "secret"}),
              "Consul returned 403: Permission denied");
}

TEST_F(ConsulSourceTest, NodeDefaultsToTheLocalOne) {
    Server server([&](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();)
            peer.answer(request.find("/v1/agent/self ") != std::string::npos
                            ? R"({"Config": {"NodeName": "n 1", "Version": "1.20.1"}})"
                            : request.substr(0, request.find(" HTTP")));
    });
    EXPECT_EQ(fetch(server, {.kind = Kind::ConsulNode}), "0: GET /v1/catalog/node/n%201");
}

TEST_F(ConsulSourceTest, CancelAbortsABlockingQuery) {
    Server silent([&](Peer& peer) {
        if (peer.read_request().empty()) return;
        cancel->cancel();
        while (!peer.read().empty()) continue;
    });
    EXPECT_NE(fetch(silent, {.kind = Kind::ConsulKey, .name = "a"}, 1), "");
}

}  // namespace
}  // namespace drover::agent
