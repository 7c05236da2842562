// SPDX-License-Identifier: Apache-2.0
// The server with a fake cluster and a fake node behind it, and a plain socket to talk to it. For the tests here.
#pragma once
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <map>
#include <string>

#include "api/server/http_server.h"
#include "api/testing/fake_ports.h"
#include "base/fd.h"
#include "base/log.h"

#define EXPECT_HAS(text, part) EXPECT_NE((text).find(part), std::string::npos) << (text)

namespace drover::api::testing {

class Wire {
 public:
    explicit Wire(uint16_t port) : fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_port = htons(port);
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        EXPECT_EQ(::connect(fd_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    }
    explicit Wire(const std::string& socket) : fd_(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        socket.copy(address.sun_path, sizeof address.sun_path - 1);
        EXPECT_EQ(::connect(fd_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    }
    void send(std::string_view bytes) {
        while (!bytes.empty()) {
            auto sent = ::send(fd_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
            if (sent <= 0) return;  // cut off: the test looks at what was answered
            bytes.remove_prefix(static_cast<size_t>(sent));
        }
    }
    // Everything until the server closes, or until `enough` is in it.
    std::string receive(std::string_view enough = "") {
        std::string out;
        char buffer[16384];
        while (true) {
            pollfd entry{fd_.get(), POLLIN, 0};
            if (::poll(&entry, 1, 60'000) <= 0) return out + "<timeout>";
            auto got = ::recv(fd_.get(), buffer, sizeof buffer, 0);
            if (got <= 0) return out;
            out.append(buffer, static_cast<size_t>(got));
            if (!enough.empty() && out.find(enough) != std::string::npos) return out;
        }
    }
    int fd() const { return fd_.get(); }
    void close() { fd_.reset(); }
    void stop_sending() { ::shutdown(fd_.get(), SHUT_WR); }

 private:
    UniqueFd fd_;
};

class HttpServerTest : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        options_.response_headers = {{"X-Extra", "yes"}};
        cluster_.on<cluster::ListRequest, cluster::JobListResponse>(
            "Job.List", [](const auto&) -> Result<cluster::JobListResponse> {
                cluster::JobListResponse response;
                response.mutable_meta()->set_index(42);
                response.mutable_meta()->set_known_leader(true);
                response.add_jobs()->set_id("web");
                return response;
            });
    }
    void start(HttpLimits limits = {}, bool with_node = true) {
        HttpOptions options = options_;
        options.bind = {"127.0.0.1:0"};
        options.cluster = &cluster_;
        options.node = with_node ? &node_ : nullptr;
        options.limits = limits;
        auto server = HttpServer::start(std::move(options));
        ASSERT_TRUE(server) << server.error().message();
        server_ = std::move(*server);
    }
    std::string ask(std::string_view bytes) {
        Wire wire(server_->port());
        wire.send(bytes);
        return wire.receive();
    }
    std::string get(std::string_view target, std::string_view headers = "") {
        return ask(fmt::format("GET {} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{}\r\n", target, headers));
    }

    HttpOptions options_;  // before start(), for what a test wants otherwise
    FakeCluster cluster_;
    FakeNode node_;
    std::unique_ptr<HttpServer> server_;
};

}  // namespace drover::api::testing
