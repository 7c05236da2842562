// SPDX-License-Identifier: Apache-2.0
// Requests about an allocation that another node runs are passed on to that node.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <thread>

#include "api/client/client.h"
#include "api/server/http_server.h"
#include "api/testing/fake_ports.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/log.h"

namespace drover::api {
namespace {

using testing::FakeCluster;
using testing::FakeNode;

class ProxyTest : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        server_ = serve(node_);
        ASSERT_TRUE(server_);
    }
    std::unique_ptr<HttpServer> serve(FakeNode& node) {
        HttpOptions options;
        options.bind = {"127.0.0.1:0"};
        options.cluster = &cluster_;
        options.node = &node;
        auto server = HttpServer::start(std::move(options));
        EXPECT_TRUE(server) << server.error().message();
        return server ? std::move(*server) : nullptr;
    }

    FakeCluster cluster_;
    FakeNode node_;
    std::unique_ptr<HttpServer> server_;
};

TEST_F(ProxyTest, RequestsForAnotherNodesAllocationArePassedOn) {
    node_.log_pieces = {"from afar\n"};
    FakeNode other;
    other.id = "20afdaaf-e901-6fb6-343b-4660623ba6f6";
    other.alloc = "none";
    cluster_.place(node_.alloc, node_.id, server_->addresses()[0]);
    auto second = serve(other);
    ASSERT_TRUE(second);
    auto client = Client::create({.address = "http://" + second->addresses()[0]});
    auto logs = client->get("/v1/client/fs/logs/" + node_.alloc,
                            {{"task", "server"}, {"type", "stdout"}, {"plain", "true"}});
    ASSERT_TRUE(logs) << logs.error().message();
    EXPECT_EQ(logs->body, "from afar\n");
    EXPECT_EQ(client->get("/v1/client/fs/logs/" + node_.alloc, {{"task", "zz"}, {"type", "stdout"}})
                  .error()
                  .message(),
              "Unexpected response code: 400 (unknown task name \"zz\")");
    auto unknown = client->get("/v1/client/allocation/bd34693a-edfb-1f28-d9c1-352f533970bb/stats");
    EXPECT_EQ(unknown.error().message(), "Unexpected response code: 404 (alloc not found)");
    EXPECT_TRUE(client->put(fmt::format("/v1/client/allocation/{}/signal", node_.alloc),
                            R"({"Signal":"SIGUSR1","Task":"server"})"));
    EXPECT_EQ(node_.last_call, "signal server SIGUSR1");

    // An offer of HTTP/2, as Java's client makes it with each request, is not taken, and the body arrives.
    auto sent = client->raw({"PUT",
                             fmt::format("/v1/client/allocation/{}/signal", node_.alloc),
                             {{"connection", "Upgrade, HTTP2-Settings"}, {"upgrade", "h2c"}},
                             R"({"Signal":"SIGHUP","Task":"server"})"});
    ASSERT_TRUE(sent) << sent.error().message();
    EXPECT_EQ(sent->status, 200);
    EXPECT_EQ(node_.last_call, "signal server SIGHUP");
    auto collected = client->raw({"PUT", fmt::format("/v1/client/allocation/{}/gc", node_.alloc), {}, ""});
    ASSERT_TRUE(collected) << collected.error().message();
    EXPECT_EQ(collected->headers["content-length"], "0");
}

TEST_F(ProxyTest, TheLogOfAnotherNodesAgentIsShown) {
    cluster_.place("", node_.id, server_->addresses()[0]);
    FakeNode other;
    other.id = "20afdaaf-e901-6fb6-343b-4660623ba6f6";
    auto second = serve(other);
    ASSERT_TRUE(second);
    auto client = Client::create({.address = "http://" + second->addresses()[0]});
    std::string seen;
    auto shown = client->stream("/v1/agent/monitor", {{"node_id", node_.id}}, [&](std::string_view bytes) {
        seen += bytes;
        return false;
    });
    ASSERT_TRUE(shown) << shown.error().message();
    EXPECT_EQ(seen, "{}");  // the first sign of life
}

// A node that dies in the middle of its answer.
TEST_F(ProxyTest, WhatIsCutOffThereIsCutOffHere) {
    UniqueFd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    auto* any = reinterpret_cast<sockaddr*>(&address);
    ASSERT_TRUE(::bind(listener.get(), any, size) == 0 && ::listen(listener.get(), 1) == 0 &&
                ::getsockname(listener.get(), any, &size) == 0);
    std::thread node([&] {
        UniqueFd peer(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
        char request[4096];
        (void)!::read(peer.get(), request, sizeof request);
        EXPECT_TRUE(write_all(peer.get(), "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n"));
    });
    const std::string id = "bd34693a-edfb-1f28-d9c1-352f533970bb";
    cluster_.place(id, "another", fmt::format("127.0.0.1:{}", ntohs(address.sin_port)));
    auto client = Client::create({.address = "http://" + server_->addresses()[0]});
    EXPECT_FALSE(client->get("/v1/client/fs/cat/" + id, {{"path", "alloc/big"}}));
    node.join();
}

}  // namespace
}  // namespace drover::api
