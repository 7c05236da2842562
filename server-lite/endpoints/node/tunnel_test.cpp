// SPDX-License-Identifier: Apache-2.0
// Tests the Tunnels service on simulated time: authorization, retries, limits, and the ways a tunnel ends.
#include "base/log.h"
#include "ports/tunnel_limits.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/tunnel.pb.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

class TunnelService : public CoreTest {
 protected:
    using Pending = std::future<Result<cluster::TunnelResponse>>;
    struct Keys {
        std::string caller, node;
    };

    void SetUp() override {
        log::configure({.level = log::Level::Off});
        auto settings = testing::options("", [](auto& config) {
            config.mutable_acl()->set_enabled(true);
            config.mutable_server()->set_heartbeat_grace(kHour);
            config.mutable_server()->set_failover_heartbeat_ttl(kHour);
        });
        // This allows 16 tunnels, and 8 per node.
        settings.memory = MemoryBudget([] { return MemoryUse{.limit = uint64_t{256} << 20U}; });
        start(std::move(settings));
        port_ = &core_->start_rpc(nullptr);
        put(register_job_command());
        put(register_node_command());
        put(placement());
        const cluster::AccessBootstrapRequest bootstrap;
        root_ =
            testing::ask<cluster::TokenResponse>(*port_, "Access.Bootstrap", bootstrap).token().secret_id();
    }
    void TearDown() override { core_.reset(); }

    template <class Response, class Request>
    std::future<Result<Response>> begin_call(const char* method, Request request) {
        auto future = testing::send_request<Response>(*port_, method, std::move(request));
        testing::run_until_idle();
        return future;
    }
    template <class Future>
    static bool blocks(const Future& future) {
        return future.wait_for(std::chrono::seconds(0)) != std::future_status::ready;
    }

    auto listen(const std::vector<std::string>& keys) {
        cluster::TunnelListenRequest request;
        request.mutable_query()->set_min_index(1);
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        request.mutable_keys()->Assign(keys.begin(), keys.end());
        return begin_call<cluster::TunnelListenResponse>("Tunnels.Listen", request);
    }
    auto begin_open(const std::string& token, const std::string& right = "node:read",
                    const std::string& alloc_id = "") {
        cluster::TunnelOpenRequest request;
        request.mutable_query()->set_auth_token(token);
        request.set_right(right);
        request.set_alloc_id(alloc_id);
        request.set_node_id(node_.id());
        return begin_call<cluster::TunnelOpenResponse>("Tunnels.Open", request);
    }
    Keys open() {
        auto opening = begin_open(root_);
        const auto node_key = testing::await(listen({})).value().keys(0);
        EXPECT_TRUE(blocks(opening));
        listen({node_key});
        return {testing::await(std::move(opening)).value().key(), node_key};
    }
    Pending stream_call(const char* method, const std::string& key, uint64_t offset = 0,
                        const std::string& data = "", bool finish = false) {
        cluster::TunnelRequest request;
        request.mutable_query()->set_min_index(1);
        request.set_key(key);
        request.set_offset(offset);
        request.set_data(data);
        request.set_finish(finish);
        return begin_call<cluster::TunnelResponse>(method, request);
    }
    static cluster::TunnelResponse response_of(Pending pending) {
        return testing::await(std::move(pending)).value();
    }
    std::string create_token(const std::string& rules) {
        cluster::PutPolicyRequest policy;
        policy.mutable_write()->set_auth_token(root_);
        policy.mutable_policy()->set_name("p");
        policy.mutable_policy()->set_rules(rules);
        EXPECT_TRUE(testing::call_rpc<cluster::WriteMeta>(*port_, "Access.PutPolicy", policy));
        cluster::PutTokenRequest token;
        token.mutable_write()->set_auth_token(root_);
        token.mutable_token()->set_type("client");
        token.mutable_token()->add_policies("p");
        return testing::ask<cluster::TokenResponse>(*port_, "Access.PutToken", token).token().secret_id();
    }

    ports::ClusterPort* port_ = nullptr;
    std::string root_;
};

TEST_F(TunnelService, RetriedCallsNeitherLoseNorRepeatBytes) {
    const auto keys = open();
    const auto index = core_->store.snapshot()->index;
    auto reading = stream_call("Tunnels.Read", keys.node);
    EXPECT_TRUE(blocks(reading));
    EXPECT_TRUE(response_of(stream_call("Tunnels.Write", keys.caller, 0, "abc")).writable());
    EXPECT_TRUE(response_of(stream_call("Tunnels.Write", keys.caller, 0, "abc")).writable());
    EXPECT_EQ(response_of(std::move(reading)).data(), "abc");
    EXPECT_EQ(response_of(stream_call("Tunnels.Read", keys.node)).data(), "abc");
    EXPECT_FALSE(testing::await(stream_call("Tunnels.Write", keys.caller, 4, "gap")));
    EXPECT_FALSE(testing::await(stream_call("Tunnels.Read", keys.node, 4)));

    stream_call("Tunnels.Write", keys.caller, 3, "d", true);
    const auto last = response_of(stream_call("Tunnels.Read", keys.node, 3));
    EXPECT_EQ(last.data(), "d");
    EXPECT_TRUE(last.finished());
    stream_call("Tunnels.Write", keys.node, 0, "still open");
    EXPECT_EQ(response_of(stream_call("Tunnels.Read", keys.caller)).data(), "still open");
    EXPECT_EQ(core_->store.snapshot()->index, index);
}

TEST_F(TunnelService, AWriterWaitsForItsReader) {
    const auto keys = open();
    const std::string chunk(ports::kTunnelChunkBytes, 'x');
    EXPECT_FALSE(testing::await(stream_call("Tunnels.Write", keys.node, 0, chunk + "x")));
    EXPECT_TRUE(response_of(stream_call("Tunnels.Write", keys.node, 0, chunk)).writable());
    EXPECT_FALSE(response_of(stream_call("Tunnels.Write", keys.node, chunk.size(), chunk)).writable());
    EXPECT_FALSE(testing::await(stream_call("Tunnels.Write", keys.node, 2 * chunk.size(), "x")));
    auto waiting = stream_call("Tunnels.Write", keys.node, 2 * chunk.size());
    EXPECT_EQ(response_of(stream_call("Tunnels.Read", keys.caller)).data().size(), chunk.size());
    EXPECT_TRUE(blocks(waiting));
    stream_call("Tunnels.Read", keys.caller, chunk.size());
    EXPECT_TRUE(response_of(std::move(waiting)).writable());
}

TEST_F(TunnelService, BothEndsAreAuthorized) {
    const auto reader = create_token(R"(namespace "default" { capabilities = ["read-logs"] })");
    const auto is_denied = [](auto pending) {
        const auto response = testing::await(std::move(pending));
        return !response && response.error().code() == Code::PermissionDenied;
    };
    EXPECT_TRUE(is_denied(begin_open("")));
    EXPECT_TRUE(is_denied(begin_open("", "open")));
    EXPECT_TRUE(is_denied(begin_open(node_.secret_id(), "client")));
    EXPECT_TRUE(is_denied(begin_open(reader)));
    EXPECT_TRUE(is_denied(begin_open(reader, "read-logs")));
    EXPECT_TRUE(is_denied(begin_open(reader, "management|read-logs")));
    EXPECT_TRUE(is_denied(begin_open(reader, "read-fs", alloc_id_)));
    EXPECT_TRUE(blocks(begin_open(reader, "read-logs", alloc_id_)));
    EXPECT_EQ(testing::await(listen({})).value().keys_size(), 1);
    EXPECT_TRUE(response_of(stream_call("Tunnels.Read", "unknown")).closed());
    node_.set_secret_id("wrong");
    EXPECT_TRUE(is_denied(listen({})));
}

TEST_F(TunnelService, AnOfferIsRepeatedUntilItExpires) {
    auto opening = begin_open(root_);
    const auto key = testing::await(listen({})).value().keys(0);
    EXPECT_EQ(testing::await(listen({})).value().keys(0), key);
    const auto unanswered = testing::await(std::move(opening));
    ASSERT_FALSE(unanswered);
    EXPECT_EQ(unanswered.error().code(), Code::FailedPrecondition);
    EXPECT_TRUE(blocks(listen({})));
}

TEST_F(TunnelService, ANodeThatIsDownFailsAtOnce) {
    put(node_down_command());
    auto opening = begin_open(root_);
    ASSERT_FALSE(blocks(opening));
    EXPECT_EQ(opening.get().error().message(), "the node is down");
}

TEST_F(TunnelService, TunnelsAreLimitedPerNodeAndInTotal) {
    const auto fill = [this] {
        for (int i = 0; i < 8; ++i) EXPECT_TRUE(blocks(begin_open(root_)));
        const auto refused = testing::await(begin_open(root_));
        return refused ? std::string() : refused.error().message();
    };
    EXPECT_NE(fill().find("the node has reached its limit of 8 tunnels"), std::string::npos);
    node_ = testing::node("n2");
    put(register_node_command());
    EXPECT_NE(fill().find("the leader has reached its limit of 16 tunnels"), std::string::npos);
    testing::advance(2 * ports::kTunnelAcceptNs);
    EXPECT_TRUE(blocks(begin_open(root_)));
}

TEST_F(TunnelService, ATunnelExpiresIfOneEndIsSilent) {
    const auto keys = open();
    const auto keep_alive = [&](const std::vector<std::string>& ends) {
        Pending last;
        for (int i = 0; i < 5; ++i) {
            for (const auto& key : ends) last = stream_call("Tunnels.KeepAlive", key);
            testing::advance(ports::kTunnelKeepAliveNs);
        }
        return last;
    };
    EXPECT_TRUE(blocks(keep_alive({keys.caller, keys.node})));
    EXPECT_TRUE(response_of(keep_alive({keys.node})).closed());
}

TEST_F(TunnelService, ClosingOrRestartingEndsATunnelAtOnce) {
    const auto closed = open();
    auto of_node = stream_call("Tunnels.KeepAlive", closed.node);
    stream_call("Tunnels.Close", closed.caller);
    ASSERT_FALSE(blocks(of_node));
    EXPECT_TRUE(of_node.get()->closed());

    auto of_caller = stream_call("Tunnels.Read", open().caller);
    listen({});
    ASSERT_FALSE(blocks(of_caller));
    EXPECT_TRUE(of_caller.get()->closed());
}

TEST_F(TunnelService, ANewLeaderHasOnlyNewTunnels) {
    const auto keys = open();
    auto reading = stream_call("Tunnels.Read", keys.caller);
    auto listening = listen({keys.node});
    log_->lose();
    testing::advance(2 * kSecond);
    log_->regain();
    testing::advance(kSecond);
    ASSERT_FALSE(blocks(reading));
    EXPECT_TRUE(reading.get().value().closed());
    begin_open(root_);
    ASSERT_FALSE(blocks(listening));
    EXPECT_EQ(listening.get().value().keys_size(), 1);
}

TEST_F(TunnelService, ShutdownEndsBlockedCalls) {
    listen({});
    testing::advance(11 * kMinute);
    const auto keys = open();
    const auto reading = stream_call("Tunnels.Read", keys.caller);
    const auto listening = listen({keys.node});
    ASSERT_TRUE(blocks(reading) && blocks(listening));
    core_->stop_rpc();
    EXPECT_FALSE(blocks(reading) || blocks(listening) || blocks(listen({})));
}

}  // namespace
}  // namespace drover::server
