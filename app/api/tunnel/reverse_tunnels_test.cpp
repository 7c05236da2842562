// SPDX-License-Identifier: Apache-2.0
// Tests reverse tunnels between two agents and a real server, as sockets and as the path of HTTP requests.
#include "api/tunnel/reverse_tunnels.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>

#include "api/client/client.h"
#include "api/server/http_server.h"
#include "api/testing/fake_ports.h"
#include "api/tunnel/slow_dials.h"
#include "base/log.h"
#include "http/testing/authority.h"
#include "proto/cluster/tunnel.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::api {
namespace {

namespace servers = drover::server::testing;
using test_support::eventually;

// Returns the bytes up to the socket's end.
std::string receive_all(const UniqueFd& socket) {
    std::string all;
    std::array<char, 65536> buffer{};
    for (pollfd entry{socket.get(), POLLIN, 0}; ::poll(&entry, 1, 60'000) > 0;) {
        const auto got = ::recv(socket.get(), buffer.data(), buffer.size(), 0);
        if (got <= 0) return all;
        all.append(buffer.data(), static_cast<size_t>(got));
    }
    return "<timeout>";
}

// Returns how many bytes were sent before the socket failed, or took none for `patience_ms`.
size_t send_some(const UniqueFd& socket, std::string_view bytes, int patience_ms = 60'000) {
    size_t total = 0;
    for (pollfd entry{socket.get(), POLLOUT, 0};
         total < bytes.size() && ::poll(&entry, 1, patience_ms) > 0;) {
        const auto sent = ::send(socket.get(), bytes.data() + total, bytes.size() - total, MSG_NOSIGNAL);
        if (sent < 0 && errno != EAGAIN) break;
        if (sent > 0) total += static_cast<size_t>(sent);
    }
    return total;
}

class ReverseTunnelTest : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        server_ = servers::start_threaded(
            servers::options("", [](auto& config) { config.mutable_server()->set_heartbeat_grace(kHour); }));
        caller_ = std::make_unique<ReverseTunnels>(server_->port());
        worker_ = std::make_unique<ReverseTunnels>(server_->port());
        // A socket that does not listen refuses connections.
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        socklen_t size = sizeof address;
        auto* any = reinterpret_cast<sockaddr*>(&address);
        ASSERT_TRUE(::bind(closed_port_.get(), any, size) == 0 &&
                    ::getsockname(closed_port_.get(), any, &size) == 0);
        node_.set_http_addr(fmt::format("127.0.0.1:{}", ntohs(address.sin_port)));
        fake_node_.id = node_.id();
    }
    void TearDown() override {
        caller_->stop();
        worker_->stop();
    }

    void register_node() {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node_;
        ASSERT_TRUE(
            ports::call_sync<cluster::NodeHeartbeatResponse>(server_->port(), "Node.Register", request));
    }
    // Makes the worker store the sockets of its tunnels, without serving them.
    void listen_for_sockets() {
        register_node();
        worker_->listen(node_.id(), node_.secret_id(), [this](UniqueFd socket) {
            const std::lock_guard lock(mutex_);
            accepted_.push_back(std::move(socket));
        });
    }
    UniqueFd take_accepted() {
        UniqueFd socket;
        EXPECT_TRUE(eventually([&] {
            const std::lock_guard lock(mutex_);
            if (accepted_.empty()) return false;
            socket = std::move(accepted_.back());
            accepted_.pop_back();
            return true;
        }));
        return socket;
    }
    UniqueFd open() {
        cluster::TunnelOpenRequest request;
        request.set_right("node:read");
        request.set_node_id(node_.id());
        auto socket = caller_->open(request);
        EXPECT_TRUE(socket) << socket.error().message();
        return socket ? std::move(*socket) : UniqueFd();
    }

    void start_entry_agent() {
        entry_options_.bind = {"127.0.0.1:0"};
        entry_options_.cluster = &server_->port();
        entry_options_.tunnels = caller_.get();
        entry_ = HttpServer::start(entry_options_).value();
    }
    void start_worker_http() {
        worker_options_.bind = {"127.0.0.1:0"};
        worker_options_.cluster = &server_->port();
        worker_options_.node = &fake_node_;
        worker_http_ = HttpServer::start(worker_options_).value();
    }
    void start_worker_agent() {
        start_worker_http();
        register_node();
        worker_->listen(node_.id(), node_.secret_id(),
                        [this](UniqueFd socket) { worker_http_->serve_tunnel(std::move(socket)); });
    }
    // Gives both agents a certificate for `client.global.nomad`, which the worker also requires of its
    // clients.
    void use_tls() {
        const drover::http::testing::Authority authority;
        const auto own = authority.issue({"client.global.nomad"});
        const auto& dir = dir_.path;
        ASSERT_TRUE(write_file(dir + "/ca", authority.pem()) && write_file(dir + "/cert", own.pem) &&
                    write_file(dir + "/key", own.key_pem));
        const std::shared_ptr<const tls::Identity> identity =
            tls::Identity::read({dir + "/ca", dir + "/cert", dir + "/key"}).value();
        worker_options_.tls = drover::http::TlsServer::create(identity, {{}, true}).value();
        entry_options_.agents_tls = [this, identity](const std::string& /*region*/) {
            const std::lock_guard lock(mutex_);
            return drover::http::TlsOptions{.identity = identity, .names = {expected_name_}};
        };
        node_.set_tls_enabled(true);
    }
    // Returns the status and body of a request for the worker's node.
    std::string request(const std::string& method, const std::string& path, const std::string& body = "") {
        auto client = Client::create({.address = "http://" + entry_->addresses()[0]}).value();
        const auto reply = client.raw({method, path + "?node_id=" + node_.id(), {}, body});
        return reply ? fmt::format("{} {}", reply->status, reply->body) : reply.error().message();
    }
    std::string get_plugins() { return request("GET", "/v1/plugins"); }
    std::string plugins_response() const { return "200 " + fake_node_.plugins; }

    const servers::TempDir dir_;
    const UniqueFd closed_port_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
    model::Node node_ = servers::node();
    testing::FakeNode fake_node_;
    std::mutex mutex_;  // guards the next two
    std::vector<UniqueFd> accepted_;
    std::string expected_name_ = "client.global.nomad";
    std::unique_ptr<drover::server::Server> server_;
    std::unique_ptr<ReverseTunnels> caller_, worker_;
    HttpOptions entry_options_, worker_options_;
    std::unique_ptr<HttpServer> entry_, worker_http_;
};

TEST_F(ReverseTunnelTest, EachDirectionEndsOnItsOwn) {
    listen_for_sockets();
    const auto near = open();
    auto far = take_accepted();
    std::string upload;
    for (int i = 0; i < 400'000; ++i) upload += std::to_string(i);
    std::jthread sender([&] {
        send_some(near, upload);
        ::shutdown(near.get(), SHUT_WR);
    });
    EXPECT_TRUE(receive_all(far) == upload);
    sender = std::jthread([&] {
        send_some(far, upload);
        far.reset();
    });
    EXPECT_TRUE(receive_all(near) == upload);
}

TEST_F(ReverseTunnelTest, AStalledTunnelIsBoundedAndDelaysNoOther) {
    listen_for_sockets();
    const auto stalled_near = open();
    auto stalled_far = take_accepted();
    const std::string flood(size_t{32} << 20U, 'x');
    const size_t sent = send_some(stalled_far, flood, 300);
    EXPECT_LT(sent, flood.size() / 2);

    const auto near = open();
    send_some(take_accepted(), "other");
    EXPECT_EQ(receive_all(near), "other");
    stalled_far.reset();
    EXPECT_EQ(receive_all(stalled_near).size(), sent);
}

TEST_F(ReverseTunnelTest, ClosedTunnelsReachTheNodeAndFreeTheirSlots) {
    listen_for_sockets();
    for (int i = 0; i < 140; ++i) {
        ASSERT_TRUE(open());
        ASSERT_EQ(receive_all(take_accepted()), "");
    }
}

TEST_F(ReverseTunnelTest, StoppingAnAgentEndsItsTunnels) {
    listen_for_sockets();
    const auto near = open();
    const auto far = take_accepted();
    worker_->stop();
    EXPECT_EQ(receive_all(far), "");
    EXPECT_EQ(receive_all(near), "");
}

TEST_F(ReverseTunnelTest, RequestsReachANodeWhosePortIsClosed) {
    start_entry_agent();
    start_worker_agent();
    EXPECT_EQ(get_plugins(), plugins_response());
    EXPECT_EQ(request("PUT", "/v1/client/metadata", R"({"Meta":{"a":"b"}})").substr(0, 3), "200");
    EXPECT_EQ(request("PUT", "/v1/client/plugin/none/restart"),
              R"(404 unknown plugin "none" (this node has: exec))");
    const auto large = R"({"Meta":{"a":")" + std::string(kTunnelBodyBytesMax, 'b') + R"("}})";
    EXPECT_NE(request("PUT", "/v1/client/metadata", large).find("expected at most"), std::string::npos);
}

TEST_F(ReverseTunnelTest, TlsRunsEndToEnd) {
    use_tls();
    start_entry_agent();
    start_worker_agent();
    EXPECT_EQ(get_plugins(), plugins_response());
    EXPECT_EQ(request("PUT", "/v1/client/plugin/exec/restart"), "200 ");
    const auto plaintext = open();
    send_some(plaintext, "GET /v1/plugins HTTP/1.1\r\nHost: x\r\n\r\n");
    EXPECT_NE(receive_all(plaintext).find("HTTP request to an HTTPS server"), std::string::npos);
    {
        const std::lock_guard lock(mutex_);
        expected_name_ = "client.eu.nomad";
    }
    const auto refused = get_plugins();
    EXPECT_TRUE(refused.starts_with("500 ") && refused.find("client.global.nomad") != std::string::npos)
        << refused;
}

TEST_F(ReverseTunnelTest, ASilentPortIsDialledOnce) {
    ASSERT_EQ(::listen(closed_port_.get(), 8), 0);  // the TLS handshake then times out
    use_tls();
    start_entry_agent();
    start_worker_http();
    listen_for_sockets();
    {
        // The second request begins while the first is still in its tunnel.
        const auto ask = [this] { EXPECT_EQ(get_plugins(), plugins_response()); };
        const std::jthread first(ask);
        auto held = take_accepted();
        const std::jthread second(ask);
        worker_http_->serve_tunnel(take_accepted());
        worker_http_->serve_tunnel(std::move(held));
    }
    EXPECT_TRUE(UniqueFd(::accept4(closed_port_.get(), nullptr, nullptr, SOCK_CLOEXEC)));
    EXPECT_FALSE(UniqueFd(::accept4(closed_port_.get(), nullptr, nullptr, SOCK_CLOEXEC)));
}

TEST_F(ReverseTunnelTest, AnAddressOfAnotherAgentStillLeadsToTheNode) {
    start_entry_agent();
    node_.set_http_addr(entry_->addresses()[0]);
    start_worker_agent();
    EXPECT_EQ(get_plugins(), plugins_response());
    EXPECT_EQ(request("PUT", "/v1/client/plugin/exec/restart"), "200 ");
}

TEST_F(ReverseTunnelTest, AWriteThatMayHaveArrivedIsNotSentAgain) {
    ASSERT_EQ(::listen(closed_port_.get(), 8), 0);
    start_entry_agent();
    start_worker_agent();
    const std::jthread silent_peer([this] {
        pollfd entry{closed_port_.get(), POLLIN, 0};
        ::poll(&entry, 1, 60'000);
        const UniqueFd peer(::accept4(closed_port_.get(), nullptr, nullptr, SOCK_CLOEXEC));
        entry.fd = peer.get();
        ::poll(&entry, 1, 60'000);
    });
    EXPECT_TRUE(request("PUT", "/v1/client/plugin/exec/restart").starts_with("500 cannot reach the agent"));
    EXPECT_EQ(fake_node_.last_call, "");
}

TEST_F(ReverseTunnelTest, ATunnelThatClosesEarlyYieldsAnError) {
    start_entry_agent();
    listen_for_sockets();
    const std::jthread node([this] { take_accepted(); });
    const auto response = get_plugins();
    EXPECT_TRUE(response.starts_with("500 ") && response.find("its tunnel closed") != std::string::npos)
        << response;
}

TEST_F(ReverseTunnelTest, AnOlderNodeYieldsBothErrors) {
    start_entry_agent();
    register_node();
    const auto response = get_plugins();
    for (const char* part : {"500 cannot reach the agent of node ", "connection refused", "open HTTP port"})
        EXPECT_NE(response.find(part), std::string::npos) << response;
}

TEST(ReverseTunnels, AnOlderServerIsNamedAndNotPolled) {
    testing::FakeCluster older;
    ReverseTunnels tunnels(older);
    tunnels.listen("node", "secret", [](UniqueFd /*socket*/) {});
    ASSERT_TRUE(older.wait_for_calls(1));
    std::this_thread::sleep_for(std::chrono::milliseconds(300));
    EXPECT_EQ(older.count(), 1);
    const auto socket = tunnels.open(cluster::TunnelOpenRequest());
    ASSERT_FALSE(socket);
    EXPECT_NE(socket.error().message().find("Upgrade the servers"), std::string::npos);
}

TEST(SlowDials, OnlySlowFailuresAreRememberedAndNotForLong) {
    SlowDials dials;
    dials.record("refused", kMillisecond, 0);
    dials.record("dropped", 3 * kSecond, 0);
    EXPECT_FALSE(dials.contains("refused", 0));
    EXPECT_TRUE(dials.contains("dropped", kMinute));
    EXPECT_FALSE(dials.contains("dropped", kHour));
}

}  // namespace
}  // namespace drover::api
