// SPDX-License-Identifier: Apache-2.0
#include "http/client.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <future>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "http/connection.h"
#include "http/service_error.h"
#include "http/testing/server.h"

namespace drover::http {
namespace {

using testing::Peer;
using testing::Server;
using testing::UnresponsiveServer;

constexpr int64_t kLong = 60 * kSecond;  // a timeout that no test reaches

// Formats a response as "STATUS: BODY", or an error as "!MESSAGE".
std::string text(const Result<Response>& response) {
    return response ? fmt::format("{}: {}", response->status, response->body)
                    : "!" + response.error().message();
}

// Echoes each request as the response body.
void echo(Peer& peer) {
    for (std::string request; !(request = peer.read_request()).empty();) peer.answer(request);
}

TEST(HttpClient, SendsRequestAndReusesConnection) {
    Server server(echo);
    Client client;
    auto response = client.call({.method = "PUT",
                                 .url = server.url("/v1/kv/a b?x=1"),
                                 .headers = {{"X-Token", "abc"}},
                                 .body = "value"},
                                kLong);
    EXPECT_EQ(text(response),
              fmt::format("200: PUT /v1/kv/a%20b?x=1 HTTP/1.1\r\nHost: 127.0.0.1:{}\r\nUser-Agent: drover\r\n"
                          "X-Token: abc\r\nContent-Length: 5\r\n\r\nvalue",
                          server.port()));
    EXPECT_EQ(response->header("content-LENGTH"), std::to_string(response->body.size()));
    for (int i = 0; i < 3; ++i) ASSERT_TRUE(client.call({.url = server.url()}, kLong));
    EXPECT_EQ(server.connections(), 1);
    ASSERT_TRUE(client.call({.url = server.url(), .headers = {{"Connection", "close"}}}, kLong));
    EXPECT_EQ(server.connections(), 2);
}

TEST(HttpClient, RejectsHeaderInjection) {
    Server server(echo);
    for (const Request& request : {Request{.url = server.url(), .headers = {{"a", "b\r\nc: d"}}},
                                   Request{.url = server.url(), .headers = {{"a: b\r\nc", "d"}}},
                                   Request{.method = "GET / HTTP/1.1\r\n", .url = server.url()}})
        EXPECT_EQ(Client().call(request, kLong).error().code(), Code::InvalidArgument);
    EXPECT_EQ(server.connections(), 0);
}

// A server can close an idle connection just as the next request is sent.
TEST(HttpClient, AConnectionThatWasClosedMeanwhileIsReplaced) {
    std::atomic<int> requests = 0;
    Server server([&](Peer& peer) {
        peer.read_request();
        if (++requests == 2) return;  // close without responding
        peer.answer("one");
        if (requests == 1) peer.read_request();
        ++requests;
    });
    Client client;
    EXPECT_EQ(text(client.call({.url = server.url()}, kLong)), "200: one");
    EXPECT_EQ(text(client.call({.url = server.url()}, kLong)), "200: one");
    EXPECT_EQ(server.connections(), 2);
}

TEST(HttpClient, NeverRepeatsAWriteThatMayHaveTakenEffect) {
    const Server server([&](Peer& peer) {
        peer.read_request();
        peer.answer("one");
        peer.read_request();
    });
    const Client client;
    EXPECT_EQ(text(client.call({.url = server.url()}, kLong)), "200: one");
    EXPECT_EQ(text(client.call({.method = "PUT", .url = server.url(), .body = "x"}, kLong)), "!EOF");
    EXPECT_EQ(server.connections(), 1);
}

TEST(HttpClient, SendsTheTargetAndHeadersUnchanged) {
    const Server server(echo);
    EXPECT_EQ(text(Client().call({.method = "POST",
                                  .url = server.url("/a/../%2f%2F//b?"),
                                  .headers = {{"host", "h"}, {"user-agent", "u"}, {"Empty", ""}}},
                                 kLong)),
              "200: POST /a/../%2f%2F//b? HTTP/1.1\r\nHost: h\r\nuser-agent: u\r\nEmpty:\r\nContent-Length: "
              "0\r\n\r\n");
}

TEST(HttpClient, ChecksTheAddressThatItConnectsTo) {
    const Server server(echo);
    const Client client(
        {.check_address = [](const std::string& ip) -> Status { return Error(Code::PermissionDenied, ip); }});
    for (const char* host : {"127.0.0.1", "0x7f.1", "2130706433"})
        EXPECT_EQ(text(client.call({.url = server.url("/", host)}, kLong)), "!127.0.0.1") << host;
    EXPECT_EQ(client.call({.url = server.url("/", "localhost")}, kLong).error().code(),
              Code::PermissionDenied);
    EXPECT_EQ(server.connections(), 0);
}

// Health checks and metadata requests depend on this.
TEST(HttpClient, IgnoresProxyVariablesByDefault) {
    const Server server(echo), proxy(echo);
    for (const char* name : {"http_proxy", "all_proxy"}) {
        ::setenv(name, proxy.url().c_str(), 1);
        EXPECT_TRUE(Client().call({.url = server.url()}, kLong));
        ::unsetenv(name);
    }
    EXPECT_EQ(proxy.connections(), 0);
}

TEST(HttpClient, ReportsTimeoutsAndConnectionErrors) {
    Server silent([](Peer& peer) {
        while (!peer.read().empty()) continue;
    });
    auto response = Client().call({.url = silent.url()}, 50 * kMillisecond);
    EXPECT_EQ(text(response), "!read: i/o timeout");
    EXPECT_EQ(response.error().code(), Code::DeadlineExceeded);

    Server brief([](Peer& peer) {
        peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf");
    });
    response = Client().call({.url = brief.url()}, kLong);
    EXPECT_EQ(text(response), "!unexpected EOF");
    EXPECT_EQ(response.error().retry(), Retry::Yes);

    uint16_t port = 0;
    {
        Server gone(echo);
        port = gone.port();
    }
    EXPECT_EQ(text(Client().call({.url = fmt::format("http://127.0.0.1:{}/", port)}, kLong)),
              fmt::format("!dial tcp 127.0.0.1:{}: connect: connection refused", port));
    EXPECT_EQ(text(Client({.unix_socket = "/nonexistent/sock"}).call({.url = "http://x/"}, kLong)),
              "!dial unix /nonexistent/sock: connect: no such file or directory");
}

TEST(HttpClient, StreamsBodyWithPerReadDeadline) {
    std::promise<void> go_on;
    Server server([&](Peer& peer) {
        peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n");
        go_on.get_future().wait();
        peer.write("3\r\ntwo\r\n0\r\n\r\n");
        peer.read_request();
    });
    Client client;
    auto response = client.begin({.url = server.url()}, kForever);
    ASSERT_TRUE(response) << response.error().message();
    EXPECT_EQ(*(*response)->read(kForever), "one");
    EXPECT_EQ((*response)->read(mono_now() + 20 * kMillisecond).error().code(), Code::DeadlineExceeded);
    EXPECT_FALSE(*(*response)->read_now());
    go_on.set_value();
    EXPECT_EQ(*(*response)->read_all(kForever), "two");
}

TEST(HttpClient, ABodyHasALimit) {
    Server server([](Peer& peer) {
        peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\n\r\n");
        for (int i = 0; i < 100; ++i) peer.write(std::string(10'000, 'x'));
    });
    auto response = Client().call({.url = server.url()}, kLong, 50'000);
    EXPECT_EQ(text(response), "!the response has more than 50000 bytes");
    EXPECT_EQ(response.error().code(), Code::ResourceExhausted);
}

class HttpFileTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-http-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    std::string dir_;
};

TEST_F(HttpFileTest, AFileIsSentOverAUnixSocket) {
    const std::string content(3'000'000, 'y'), path = dir_ + "/body";
    ASSERT_TRUE(write_file(path, content));
    Server server(
        [&](Peer& peer) {
            const std::string request = peer.read_request();
            peer.answer(ends_with(request, "\r\n\r\n" + content) ? "whole" : "broken");
        },
        {.unix_socket = dir_ + "/sock"});
    Client client({.unix_socket = dir_ + "/sock"});
    EXPECT_EQ(text(client.call({.method = "POST", .url = "http://docker/load", .body_path = path}, kLong)),
              "200: whole");
}

TEST_F(HttpFileTest, ReadsEarlyResponseDuringUpload) {
    const std::string path = dir_ + "/body";
    ASSERT_TRUE(write_file(path, std::string(20'000'000, 'y')));
    Server server([](Peer& peer) {
        peer.read();
        peer.answer("too big", "413 Payload Too Large");
        while (!peer.read().empty()) continue;
    });
    EXPECT_EQ(text(Client().call({.method = "POST", .url = server.url(), .body_path = path}, kLong)),
              "413: too big");
}

TEST_F(HttpFileTest, AnUpgradedConnectionCarriesBytesBothWaysAtOnce) {
    constexpr size_t kBytes = 3'000'000;  // larger than the socket buffers
    Server server(
        [](Peer& peer) {
            const std::string request = peer.read_request();
            EXPECT_NE(request.find("Connection: Upgrade\r\nUpgrade: tcp\r\n"), std::string::npos) << request;
            peer.write("HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nfirst");
            for (std::string bytes; !(bytes = peer.read()).empty();) peer.write(bytes);
        },
        {.unix_socket = dir_ + "/sock"});
    Client client({.unix_socket = dir_ + "/sock"});
    auto program = client.begin({.method = "POST", .url = "http://docker/start", .upgrade = "tcp"}, kForever);
    ASSERT_TRUE(program) << program.error().message();
    EXPECT_EQ((*program)->status(), 101);
    auto writer = std::async(std::launch::async, [&] {
        EXPECT_TRUE((*program)->write(std::string(kBytes, 'z'), kForever));
        (*program)->finish_writing();
    });
    auto all = (*program)->read_all(kForever);
    ASSERT_TRUE(all) << all.error().message();
    EXPECT_EQ(all->size(), kBytes + 5);
    EXPECT_EQ(all->substr(0, 6), "firstz");
}

TEST_F(HttpFileTest, AnUpgradedConnectionMayEndWithoutData) {
    const Server server(
        [](Peer& peer) {
            peer.read_request();
            peer.write("HTTP/1.1 101 UPGRADED\r\n\r\n");
        },
        {.unix_socket = dir_ + "/sock"});
    EXPECT_EQ(
        text(
            Client({.unix_socket = dir_ + "/sock"}).call({.url = "http://docker/", .upgrade = "tcp"}, kLong)),
        "101: ");
}

TEST(HttpClient, CancelledFromAnotherThreadInEachState) {
    UnresponsiveServer unresponsive;
    Server silent([](Peer& peer) {
        while (!peer.read().empty()) continue;
    });
    Server half([](Peer& peer) {
        peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\n\r\nhalf");
        while (!peer.read().empty()) continue;
    });
    for (const std::string& url :
         {fmt::format("http://127.0.0.1:{}/", unresponsive.port()), silent.url(), half.url()}) {
        Canceller canceller;
        auto response = std::async(std::launch::async, [&] {
            return Client().call({.url = url, .canceller = &canceller}, kForever);
        });
        EXPECT_EQ(response.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout) << url;
        canceller.cancel();
        EXPECT_EQ(response.get().error().code(), Code::Cancelled) << url;
        EXPECT_EQ(Client().call({.url = url, .canceller = &canceller}, kForever).error().code(),
                  Code::Cancelled);
    }
}

TEST(HttpClient, ConnectingHasADeadlineOfItsOwn) {
    UnresponsiveServer unresponsive;
    Client client({.connect_ns = 50 * kMillisecond});
    auto response = client.call({.url = fmt::format("http://127.0.0.1:{}/", unresponsive.port())}, kForever);
    EXPECT_EQ(text(response), fmt::format("!dial tcp 127.0.0.1:{}: i/o timeout", unresponsive.port()));
    EXPECT_EQ(response.error().code(), Code::Unavailable);
}

TEST(HttpClient, DropsCredentialsOnCrossOriginRedirect) {
    Server other(echo);
    Server server([&](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            if (starts_with(request, "POST"))
                peer.answer("", "302 Found", "Location: /here\r\n");
            else if (starts_with(request, "GET /away"))
                peer.answer("", "307 Away",
                            fmt::format("Location: {}\r\n", other.url("/there", "localhost")));
            else
                peer.answer(request);
        }
    });
    const Headers secrets = {
        {"PRIVATE-TOKEN", "secret"}, {"Authorization", "secret"}, {"Accept", "text/plain"}};
    auto fetch = [&](const std::string& method, const std::string& path) {
        return text(Client().call(
            {.method = method, .url = server.url(path), .headers = secrets, .redirects_max = 3}, kLong));
    };
    const std::string here = fetch("POST", "/"), there = fetch("GET", "/away");
    EXPECT_EQ(here.find("200: GET /here HTTP/1.1"), 0u) << here;
    EXPECT_NE(here.find("PRIVATE-TOKEN: secret"), std::string::npos) << here;
    EXPECT_EQ(there.find("200: GET /there HTTP/1.1"), 0u) << there;
    EXPECT_EQ(there.find("secret"), std::string::npos) << there;
    EXPECT_NE(there.find("Accept: text/plain"), std::string::npos) << there;
}

TEST(HttpClient, LimitsRedirects) {
    Server server([](Peer& peer) {
        while (!peer.read_request().empty()) peer.answer("", "302 Found", "Location: /\r\n");
    });
    EXPECT_EQ(text(Client().call({.url = server.url(), .redirects_max = 3}, kLong)),
              fmt::format("!redirected by 127.0.0.1:{}: more than 3 times", server.port()));
    EXPECT_EQ(text(Client().call({.url = server.url()}, kLong)), "302: ");
}

TEST(HttpClient, ProxiesPlainHttpWithoutTunnel) {
    Server proxy(echo);
    Client client({.proxy = {.http = fmt::format("http://me:pass@127.0.0.1:{}", proxy.port())}});
    const std::string response = text(client.call({.url = "http://far.example/x"}, kLong));
    EXPECT_EQ(response.find("200: GET http://far.example/x HTTP/1.1\r\nHost: far.example\r\n"), 0u)
        << response;
    EXPECT_NE(response.find("Proxy-Authorization: Basic bWU6cGFzcw==\r\n"), std::string::npos) << response;
}

TEST(HttpClient, AProxyThatRefusesATunnelIsNamed) {
    Server proxy([](Peer& peer) {
        EXPECT_EQ(peer.read_request().find("CONNECT far.example:443 HTTP/1.1\r\nHost: far.example:443\r\n"),
                  0u);
        peer.answer("", "407 Proxy Authentication Required");
    });
    Client client({.proxy = {.https = fmt::format("127.0.0.1:{}", proxy.port())}});
    EXPECT_EQ(text(client.call({.url = "https://far.example/x"}, kLong)),
              fmt::format("!proxy 127.0.0.1:{}: status 407 to CONNECT far.example", proxy.port()));
}

TEST(HttpClient, AProxyThatRefusesARequestIsNamed) {
    const Server proxy([](Peer& peer) {
        peer.read_request();
        peer.answer("", "403 Forbidden");
    });
    const auto response =
        Client({.proxy = {.http = proxy.url()}}).call({.url = "http://far.example/"}, kLong);
    ASSERT_TRUE(response);
    EXPECT_EQ(
        service_error({}, *response).message(),
        fmt::format(
            "bad response code: 403 (through the proxy 127.0.0.1:{}; to bypass it, add the host to no_proxy)",
            proxy.port()));
}

TEST(HttpClient, AProxyThatIsDownIsNamed) {
    const auto address = fmt::format("127.0.0.1:{}", Server(echo).port());
    EXPECT_EQ(text(Client({.proxy = {.https = address}}).call({.url = "https://far.example/x"}, kLong)),
              fmt::format("!proxy {0}: dial tcp {0}: connect: connection refused", address));
}

TEST(ClientReuse, AFailedLookupDoesNotAffectLaterRequests) {
    const Client client(ClientOptions{});
    // The label is too long for DNS, so no query is sent.
    const std::string url = fmt::format("http://{}.invalid/", std::string(64, 'a'));
    for (const char* connection : {"keep-alive", "keep-alive", "close", "close"}) {
        const auto response = client.call({.url = url, .headers = {{"Connection", connection}}}, kMinute);
        ASSERT_FALSE(response);
        EXPECT_EQ(cause_of(response.error()), Cause::Lookup) << response.error().message();
        EXPECT_TRUE(response.error().message().ends_with(".invalid: cannot resolve the name"));
    }
}

}  // namespace
}  // namespace drover::http
