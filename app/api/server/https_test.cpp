// SPDX-License-Identifier: Apache-2.0
// Tests the HTTPS server with drover's own client. tests/e2e/https_test.py covers curl and openssl.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "api/client/client.h"
#include "api/testing/http_fixture.h"
#include "base/clock.h"
#include "base/files.h"
#include "http/client.h"
#include "http/testing/authority.h"
#include "http/tls_server.h"
#include "tls/identity.h"

namespace drover::api {
namespace {

using drover::http::TlsOptions;
using drover::http::TlsServer;
using testing::FakeNode;
using testing::HttpServerTest;
using testing::Wire;

class HttpsTest : public HttpServerTest {
 protected:
    void SetUp() override {
        HttpServerTest::SetUp();
        char name[] = "/tmp/drover-https-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        files_ = {dir_ + "/ca.pem", dir_ + "/cert.pem", dir_ + "/key.pem"};
        ASSERT_TRUE(write_file(files_.ca, authority_.pem()));
        install_certificate({"localhost", "127.0.0.1", "server.global.nomad"});
        auto identity = tls::Identity::read(files_);
        ASSERT_TRUE(identity) << identity.error().message();
        identity_ = std::move(*identity);
    }
    void TearDown() override {
        server_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }
    void install_certificate(const std::vector<std::string>& names) {
        const auto own = authority_.issue(names);
        ASSERT_TRUE(write_file(files_.certificate, own.pem) && write_file(files_.key, own.key_pem));
    }
    void secure(TlsServer::Rules rules = {}) {
        auto tls = TlsServer::create(identity_, std::move(rules));
        ASSERT_TRUE(tls) << tls.error().message();
        options_.tls = std::move(*tls);
    }
    std::string url(std::string_view path = "") const {
        return fmt::format("https://127.0.0.1:{}{}", server_->port(), path);
    }
    std::string get_with(const TlsOptions& tls, std::string_view path = "/v1/jobs") const {
        auto answer = Client::create({.address = url(), .tls = tls})->get(path);
        return answer ? answer->body : "!" + answer.error().message();
    }
    TlsOptions without_certificate() const { return {.ca_file = files_.ca}; }
    TlsOptions with_certificate() const {
        return {.ca_file = files_.ca, .cert_file = files_.certificate, .key_file = files_.key};
    }

    const drover::http::testing::Authority authority_;
    std::string dir_;
    tls::Files files_;
    std::shared_ptr<tls::Identity> identity_;
};

TEST_F(HttpsTest, ServesTlsAndRejectsPlaintext) {
    secure();
    start();
    EXPECT_HAS(get_with(without_certificate()), "\"ID\":\"web\"");
    EXPECT_HAS(get_with({}), "!Get \"https://127.0.0.1:");  // the CA is not trusted
    const auto response = get("/v1/jobs");
    EXPECT_HAS(response, "HTTP/1.1 400 ");
    EXPECT_HAS(response, "Client sent an HTTP request to an HTTPS server");
}

TEST_F(HttpsTest, HandlesLargeResponsesAndPipelining) {
    node_.plugins = "[" + std::string(24 << 20, ' ') + "]";
    secure();
    start();
    const drover::http::Client client({.tls = without_certificate()});
    for (int i = 0; i < 3; ++i) {
        const auto jobs = client.call({.url = url("/v1/jobs")}, kMinute);
        ASSERT_TRUE(jobs) << jobs.error().message();
        EXPECT_HAS(jobs->body, "web");
        const auto plugins = client.call({.url = url("/v1/plugins")}, kMinute);
        ASSERT_TRUE(plugins) << plugins.error().message();
        EXPECT_EQ(plugins->body.size(), node_.plugins.size());
    }
    // Send two requests in one TLS record. The server must find the second in its buffer, because the socket
    // will not become readable again.
    auto line = client.dial(url());
    ASSERT_TRUE(line) << line.error().message();
    drover::http::Connection& connection = *line;
    const std::string one = "GET /v1/jobs HTTP/1.1\r\nHost: x\r\n";
    const auto both =
        one + "X-Pad: " + std::string(5000, 'x') + "\r\n\r\n" + one + "Connection: close\r\n\r\n";
    ASSERT_TRUE(connection.write(both));
    std::string all;
    for (;;) {
        char buffer[4096];
        const auto got = connection.read(buffer, sizeof buffer);
        ASSERT_TRUE(got) << got.error().message();
        if (got->wait_for == 0 && got->bytes == 0) break;
        all.append(buffer, got->bytes);
        pollfd entry{connection.fd(), POLLIN, 0};
        if (got->wait_for != 0) {
            ASSERT_GT(::poll(&entry, 1, 60'000), 0) << all;
        }
    }
    EXPECT_NE(all.find("HTTP/1.1 200 OK"), all.rfind("HTTP/1.1 200 OK"));
}

TEST_F(HttpsTest, RequiresAClientCertificateExceptOnTheUnixSocket) {
    secure({.verify_clients = true});
    auto server = HttpServer::listen({"127.0.0.1:0"});
    ASSERT_TRUE(server);
    const auto local = fmt::format("unix://{}/agent.sock", dir_);
    ASSERT_TRUE((*server)->also_listen(local));
    auto options = options_;
    options.cluster = &cluster_;
    (*server)->serve(std::move(options));
    server_ = std::move(*server);
    EXPECT_HAS(get_with(with_certificate()), "\"ID\":\"web\"");
    EXPECT_HAS(get_with(without_certificate()), "certificate required, but no client certificate was sent");
    const drover::http::testing::Authority other("Other CA");
    const auto wrong = other.issue({"localhost"});
    ASSERT_TRUE(write_file(dir_ + "/wrong.pem", wrong.pem + wrong.key_pem));
    EXPECT_HAS(get_with({.ca_file = files_.ca, .cert_file = dir_ + "/wrong.pem"}),
               "!Get \"https://127.0.0.1:");

    const auto here = Client::create({.address = local})->get("/v1/jobs");
    ASSERT_TRUE(here) << here.error().message();
    EXPECT_HAS(here->body, "\"ID\":\"web\"");
    struct stat info {};
    ASSERT_EQ(::stat((dir_ + "/agent.sock").c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 0777, 0600U);
}

TEST_F(HttpsTest, ANewCertificateIsForNewConnections) {
    secure();
    start();
    const drover::http::Client early({.tls = without_certificate()});
    ASSERT_TRUE(early.call({.url = url("/v1/jobs")}, kMinute));
    install_certificate({"new.example"});
    ASSERT_TRUE(identity_->reload(files_));
    const auto again = early.call({.url = url("/v1/jobs")}, kMinute);  // reuses its connection
    EXPECT_TRUE(again) << again.error().message();
    EXPECT_HAS(get_with(without_certificate()), "new.example");  // the error lists the certificate's names
    auto by_name = without_certificate();
    by_name.server_name = "new.example";
    EXPECT_HAS(get_with(by_name), "\"ID\":\"web\"");
}

TEST_F(HttpsTest, AStalledHandshakeTimesOut) {
    secure();
    start({.handshake_timeout_ms = 300});
    EXPECT_EQ(ask(""), "");
    EXPECT_EQ(ask("\x16\x03\x01"), "");
}

TEST_F(HttpsTest, AgentsVerifyEachOthersRoleNames) {
    install_certificate({"client.global.nomad"});  // the certificate has no IP address
    ASSERT_TRUE(identity_->reload(files_));
    secure({.verify_clients = true});
    std::vector<std::string> names = {"server.global.nomad", "client.global.nomad"};
    options_.agents_tls = [&](const std::string& region) {
        EXPECT_EQ(region, "");
        return TlsOptions{.identity = identity_, .names = names};
    };
    start();
    node_.log_pieces = {"from afar\n"};
    cluster_.place(node_.alloc, node_.id, server_->addresses()[0], true);
    FakeNode other;
    other.id = "20afdaaf-e901-6fb6-343b-4660623ba6f6";
    other.alloc = "none";
    auto options = options_;
    options.bind = {"127.0.0.1:0"};
    options.cluster = &cluster_;
    options.node = &other;
    options.tls = nullptr;
    auto second = HttpServer::start(std::move(options));
    ASSERT_TRUE(second);
    auto client = Client::create({.address = "http://" + (*second)->addresses()[0]});
    const auto logs = [&] {
        auto answer = client->get("/v1/client/fs/logs/" + node_.alloc,
                                  {{"task", "server"}, {"type", "stdout"}, {"plain", "true"}});
        return answer ? answer->body : answer.error().message();
    };
    EXPECT_EQ(logs(), "from afar\n");
    EXPECT_TRUE(client->put(fmt::format("/v1/client/allocation/{}/signal", node_.alloc),
                            R"({"Signal":"SIGUSR1","Task":"server"})"));
    EXPECT_EQ(node_.last_call, "signal server SIGUSR1");
    names = {"client.eu.nomad"};
    EXPECT_HAS(logs(), "client.global.nomad");  // the error names the certificate of the wrong region
}

TEST_F(HttpServerTest, RateLimitedRequestsGet429) {
    start({.requests_per_client_max = 1});
    std::string last;
    for (int i = 0; i < 50 && last.find(" 429 ") == std::string::npos; ++i)
        last = get("/v1/jobs", "X-Nomad-Token: secret-of-a-script\r\n");
    EXPECT_HAS(last, "HTTP/1.1 429 Too Many Requests\r\n");
    EXPECT_HAS(last, "Retry-After: 1\r\n");
    EXPECT_HAS(last, "exceeded the request rate limit of 1 per second");
    EXPECT_EQ(last.find("secret"), std::string::npos);
    EXPECT_HAS(get("/v1/jobs", "X-Nomad-Token: another\r\n"), "HTTP/1.1 200 ");
    EXPECT_HAS(get("/v1/jobs"), "HTTP/1.1 200 ");
}

}  // namespace
}  // namespace drover::api
