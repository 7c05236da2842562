// SPDX-License-Identifier: Apache-2.0
#include "http/async.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>

#include "base/clock.h"
#include "http/testing/server.h"

namespace drover::http {
namespace {

using testing::Peer;
using testing::Server;
using testing::UnresponsiveServer;

class AsyncTest : public ::testing::Test {
 protected:
    // Runs async_call() to completion, and returns "status: body" or "!error".
    std::string call(AsyncRequest request) {
        std::string result;
        if (request.timeout_ns == 0) request.timeout_ns = kMinute;
        async_call(io_.get_executor(), client_, std::move(request), [&](const Result<Response>& response) {
            EXPECT_EQ(result, "");
            result = response ? fmt::format("{}: {}", response->status, response->body)
                              : "!" + response.error().message();
        });
        EXPECT_EQ(result, "");
        io_.restart();
        io_.run();
        return result;
    }

    boost::asio::io_context io_{1};
    Client client_;
};

TEST_F(AsyncTest, HandlesConcurrentRequests) {
    constexpr int kCalls = 200;
    Server server([](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();)
            peer.answer(request.substr(0, 8));
    });
    int good = 0;
    for (int i = 0; i < kCalls; ++i)
        async_call(io_.get_executor(), client_,
                   {.request = {.url = server.url("/" + std::to_string(100 + i))}, .timeout_ns = kMinute},
                   [&good, i](const Result<Response>& response) {
                       ASSERT_TRUE(response) << response.error().message();
                       good += response->body == fmt::format("GET /{}", 100 + i);
                   });
    io_.run();
    EXPECT_EQ(good, kCalls);
}

TEST_F(AsyncTest, EnforcesTimeoutAndBodyLimit) {
    Server silent([](Peer& peer) {
        while (!peer.read().empty()) continue;
    });
    EXPECT_EQ(call({.request = {.url = silent.url()}, .timeout_ns = 30 * kMillisecond}),
              "!read: i/o timeout");
    Server server([](Peer& peer) {
        peer.read_request();
        peer.answer("0123456789");
    });
    EXPECT_EQ(call({.request = {.url = server.url()}, .body_bytes_max = 4}),
              "!the response has more than 4 bytes");
    EXPECT_EQ(
        call({.request = {.url = server.url()}, .body_bytes_max = 4, .oversized = OversizedBody::Truncate}),
        "200: 0123");
}

TEST_F(AsyncTest, CancelledFromAnotherThread) {
    UnresponsiveServer unresponsive;
    Canceller canceller;
    std::thread other([&] {
        // The delay usually makes cancel() happen during the connect, but the test must pass with any timing.
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
        canceller.cancel();
    });
    EXPECT_EQ(call({.request = {.url = fmt::format("http://127.0.0.1:{}/", unresponsive.port()),
                                .canceller = &canceller}}),
              "!cancelled");
    other.join();
}

TEST_F(AsyncTest, AnIoContextMayEndBeforeItsRequests) {
    UnresponsiveServer unresponsive;
    {
        boost::asio::io_context io;
        async_call(io.get_executor(), client_,
                   {.request = {.url = fmt::format("http://127.0.0.1:{}/", unresponsive.port())},
                    .timeout_ns = kMinute},
                   [](const Result<Response>&) { ADD_FAILURE(); });
        io.run_for(std::chrono::milliseconds(10));
    }
}

TEST_F(AsyncTest, ConnectReportsWhetherPortIsOpen) {
    uint16_t port = 0;
    auto connect = [&] {
        std::string result;
        async_connect(io_.get_executor(), "127.0.0.1", port, 30 * kMillisecond, nullptr,
                      [&](const Status& done) { result = done ? "ok" : done.error().message(); });
        io_.restart();
        io_.run();
        return result;
    };
    {
        Server server([](Peer&) {});
        port = server.port();
        EXPECT_EQ(connect(), "ok");
    }
    EXPECT_EQ(connect(), fmt::format("dial tcp 127.0.0.1:{}: connect: connection refused", port));
    UnresponsiveServer unresponsive;
    port = unresponsive.port();
    EXPECT_EQ(connect(), fmt::format("dial tcp 127.0.0.1:{}: i/o timeout", port));
}

}  // namespace
}  // namespace drover::http
