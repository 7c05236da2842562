// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/client.h"

#include <gtest/gtest.h>

#include "agent/integrations/consul/attributes.h"
#include "base/clock.h"
#include "http/testing/server.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

using http::testing::Peer;
using http::testing::Server;

// Returns the status and body, or the error message.
std::string ask(const agentconfig::Consul& block, const std::string& path) {
    agentconfig::AgentConfig config;
    *config.add_consul() = block;
    const auto client = ConsulClient::create(config);
    if (!client) return client.error().message();
    boost::asio::io_context io;
    std::string out;
    (*client)->call(boost::asio::make_strand(io), {.path = path}, [&](const Result<http::Response>& answer) {
        out = answer ? fmt::format("{} {}", answer->status, answer->body) : answer.error().message();
    });
    io.run();
    return out;
}

TEST(ConsulClient, SendsCredentialsAndReturnsConsulErrors) {
    std::string request;
    Server server([&](Peer& peer) {
        request = peer.read_request();
        if (request.find("/missing") != std::string::npos)
            peer.answer("", "404 Not Found");
        else if (request.find("/secret") != std::string::npos)
            peer.answer("Permission denied\n", "403 Forbidden");
        else
            peer.answer("fine");
    });
    agentconfig::Consul block;
    block.set_address(fmt::format("127.0.0.1:{}", server.port()));
    block.set_token("t-1");
    block.set_auth("me:pass");
    EXPECT_EQ(ask(block, "/v1/agent/self"), "200 fine");
    EXPECT_NE(request.find("X-Consul-Token: t-1\r\n"), std::string::npos) << request;
    EXPECT_NE(request.find("Authorization: Basic bWU6cGFzcw==\r\n"), std::string::npos) << request;
    EXPECT_EQ(ask(block, "/missing"), "404 ");
    EXPECT_EQ(ask(block, "/secret"), "Consul returned 403: Permission denied");
}

TEST(ConsulClient, ALoadBalancers404DoesNotMeanAbsent) {
    const Server server([](Peer& peer) {
        if (peer.read_request().find("/html") != std::string::npos)
            peer.answer("<h1>Not Found</h1>", "404 Not Found", "Content-Type: text/html\r\n");
        else
            peer.answer("404 page not found\n", "404 Not Found");
    });
    agentconfig::Consul block;
    block.set_address(server.url());
    for (const char* path : {"/v1/kv/html", "/v1/kv/text"})
        EXPECT_TRUE(ask(block, path).starts_with("a server other than Consul returned 404")) << path;
}

TEST(ConsulClient, KeepsThePathPrefixAndSendsTheNamespace) {
    std::string request;
    Server server([&](Peer& peer) {
        request = peer.read_request();
        peer.answer("fine");
    });
    agentconfig::Consul block;
    block.set_address(fmt::format("http://127.0.0.1:{}/behind/proxy/", server.port()));
    block.set_namespace_("team");
    EXPECT_EQ(ask(block, "/v1/kv/a"), "200 fine");
    EXPECT_TRUE(request.starts_with("GET /behind/proxy/v1/kv/a ")) << request;
    EXPECT_NE(request.find("X-Consul-Namespace: team\r\n"), std::string::npos) << request;
}

TEST(ConsulClient, VariablesFillOnlyTheOmittedKeysOfTheirCluster) {
    agentconfig::AgentConfig config;
    config.add_consul()->set_name("east");
    config.add_consul()->set_name("west");
    ::setenv("CONSUL_HTTP_AUTH", "me:pass", 1);
    ::setenv("CONSUL_HTTP_SSL_east", "maybe", 1);
    EXPECT_EQ((*ConsulClient::create(config, "west"))->block().auth(), "");
    EXPECT_EQ(ConsulClient::create(config, "east").error().message(),
              R"(CONSUL_HTTP_SSL_east is "maybe", expected true or false)");
    ::setenv("CONSUL_HTTP_SSL_east", "1", 1);
    EXPECT_EQ((*ConsulClient::create(config, "east"))->address(), "https://127.0.0.1:8500");
    config.mutable_consul(0)->set_ssl(false);
    EXPECT_EQ((*ConsulClient::create(config, "east"))->address(), "http://127.0.0.1:8500");
    ::unsetenv("CONSUL_HTTP_AUTH");
    ::unsetenv("CONSUL_HTTP_SSL_east");
}

TEST(ConsulClient, ABlockThatCannotBeUsedIsAnError) {
    agentconfig::Consul block;
    block.set_address("http://[::1");
    EXPECT_TRUE(ask(block, "/").starts_with("consul.address: ")) << ask(block, "/");
    block.set_address("https://127.0.0.1:8501");
    block.set_ca_file("/nowhere/ca.pem");
    EXPECT_NE(ask(block, "/").find("/nowhere/ca.pem"), std::string::npos) << ask(block, "/");
    agentconfig::AgentConfig config;
    EXPECT_EQ(*ConsulClient::create(config), nullptr);
    config.add_consul()->set_name("other");
    EXPECT_EQ(*ConsulClient::create(config), nullptr);
}

TEST(ConsulAttributes, HaveNomadsNames) {
    const auto known = consul_attributes(
        R"({"Config": {"Datacenter": "dc2", "NodeName": "n1", "NodeID": "x", "Revision": "deadbeef", "Server": true,
            "Version": "1.20.1"}, "DebugConfig": {"DNSPort": 8600, "DNSAddrs": ["tcp://127.0.0.1:8600"]},
            "Member": {"Name": "n1", "Tags": {"segment": "a", "dc": "dc2"}}, "Meta": null})");
    ASSERT_TRUE(known) << known.error().message();
    const std::map<std::string, std::string> wanted{
        {"consul.datacenter", "dc2"}, {"consul.dns.port", "8600"}, {"consul.revision", "deadbeef"},
        {"consul.segment", "a"},      {"consul.server", "true"},   {"consul.sku", "oss"},
        {"consul.version", "1.20.1"}, {"consul.connect", "false"}, {"consul.grpc", "-1"},
        {"unique.consul.name", "n1"}};
    EXPECT_EQ(*known, wanted);
    EXPECT_FALSE(consul_attributes("{}"));
    EXPECT_FALSE(consul_attributes("<html>"));
}

TEST(ConsulAttributes, IncludeMeshSettingsOfANamedCluster) {
    auto known = *consul_attributes(
        R"({"Config": {"Version": "1.22.0", "NodeName": "n1"},
            "xDS": {"SupportedProxies": {"envoy": ["1.35.3", "1.34.7"]}},
            "DebugConfig": {"ConnectEnabled": true, "GRPCPort": -1, "GRPCTLSPort": 8503, "AdvertiseAddrLAN": "10.0.0.7",
                            "DNSAddrs": ["tcp://0.0.0.0:8600", "udp://0.0.0.0:8600"]}})",
        "east");
    EXPECT_EQ(known["consul.east.connect"], "true");
    EXPECT_EQ(known["consul.east.grpc"], "8503");
    EXPECT_EQ(known["consul.east.envoy_version"], "1.35.3");
    EXPECT_EQ(known["consul.east.dns.addr"], "10.0.0.7");
    EXPECT_EQ(known["unique.consul.east.name"], "n1");
    EXPECT_FALSE(known.contains("consul.version"));
}

}  // namespace
}  // namespace drover::agent
