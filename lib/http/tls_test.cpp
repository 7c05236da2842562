// SPDX-License-Identifier: Apache-2.0
// Tests the client's certificate verification and its error messages.
#include "http/tls.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "base/files.h"
#include "http/client.h"
#include "http/testing/server.h"

namespace drover::http {
namespace {

using testing::Authority;
using testing::Certificate;
using testing::Peer;
using testing::Server;

class TlsTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-tls-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        tls_.ca_file = write("ca.pem", authority_.pem());
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }

    std::string write(const std::string& name, const std::string& text) {
        EXPECT_TRUE(write_file(join_path(dir_, name), text));
        return join_path(dir_, name);
    }
    static void hello(Peer& peer) {
        while (!peer.read_request().empty()) peer.answer("hello");
    }
    std::string fetch(const Certificate& certificate, const std::string& host = "localhost") {
        Server server(hello, {.tls = certificate});
        port_ = server.port();
        return fetch(server.url("/", host));
    }
    std::string fetch(const std::string& url) {
        auto response = Client({.tls = tls_}).call({.url = url}, kMinute);
        return response ? response->body : "!" + response.error().message();
    }

    std::string dir_;
    const Authority authority_;
    TlsOptions tls_;
    uint16_t port_ = 0;
};

TEST_F(TlsTest, AcceptsMatchingDnsNameOrIp) {
    EXPECT_EQ(fetch(authority_.issue({"localhost"})), "hello");
    EXPECT_EQ(fetch(authority_.issue({"127.0.0.1"}), "127.0.0.1"), "hello");
    tls_.server_name = "server.global.nomad";
    EXPECT_EQ(fetch(authority_.issue({"server.global.nomad"})), "hello");
}

TEST_F(TlsTest, ExplainsRejectedCertificate) {
    const std::string other = fetch(authority_.issue({"other.example", "10.0.0.1"}));
    EXPECT_EQ(other,
              fmt::format("!tls: localhost:{}: the certificate is for other.example, 10.0.0.1", port_));
    const std::string by_address = fetch(authority_.issue({"localhost"}), "127.0.0.1");
    EXPECT_EQ(by_address, fmt::format("!tls: 127.0.0.1:{}: the certificate is for localhost", port_));
    const std::string expired = fetch(authority_.issue({"localhost"}, -1));
    EXPECT_EQ(expired.find(fmt::format("!tls: localhost:{}: the certificate expired on 20", port_)), 0u)
        << expired;
    const Authority unknown("Somebody");
    const std::string untrusted = fetch(unknown.issue({"localhost"}));
    EXPECT_EQ(
        untrusted,
        fmt::format("!tls: localhost:{}: the certificate was signed by an unknown authority (CN = Somebody)",
                    port_));
    tls_.skip_verify = true;
    EXPECT_EQ(fetch(unknown.issue({"localhost"}, -1)), "hello");
}

TEST_F(TlsTest, DefaultsToSystemRoots) {
    tls_ = {};
    EXPECT_NE(fetch(authority_.issue({"localhost"})).find("unknown authority"), std::string::npos);
    ::setenv("SSL_CERT_FILE", (dir_ + "/ca.pem").c_str(), 1);
    EXPECT_EQ(fetch(authority_.issue({"localhost"})), "hello");
    ::unsetenv("SSL_CERT_FILE");
}

TEST_F(TlsTest, CaDirectoryNeedsNoHashedNames) {
    const Authority another("Another");
    tls_ = {.ca_dir = dir_};
    write("another.crt", another.pem());
    EXPECT_EQ(fetch(authority_.issue({"localhost"})), "hello");
    EXPECT_EQ(fetch(another.issue({"localhost"})), "hello");
}

TEST_F(TlsTest, ClientUsesReloadedIdentity) {
    const auto files = [&](const Authority& ca) {
        const Certificate own = ca.issue({"client"});
        return tls::Files{write("ca.pem", ca.pem()), write("cert.pem", own.pem),
                          write("key.pem", own.key_pem)};
    };
    const auto identity = *tls::Identity::read(files(Authority("Previous")));
    const Client client({.tls = {.identity = identity}});
    Server server(hello, {.tls = authority_.issue({"localhost"}), .client_ca = authority_.pem()});
    EXPECT_FALSE(client.call({.url = server.url("/", "localhost")}, 2 * kMinute));
    ASSERT_TRUE(identity->reload(files(authority_)));
    EXPECT_TRUE(client.call({.url = server.url("/", "localhost")}, 2 * kMinute));
}

TEST_F(TlsTest, PresentsClientCertificate) {
    Server server(hello, {.tls = authority_.issue({"localhost"}), .client_ca = authority_.pem()});
    const std::string refused = fetch(server.url("/", "localhost"));
    EXPECT_NE(refused.find("certificate required"), std::string::npos) << refused;
    const Certificate own = authority_.issue({"client"});
    tls_.cert_file = write("cert.pem", own.pem);
    tls_.key_file = write("key.pem", own.key_pem);
    EXPECT_EQ(fetch(server.url("/", "localhost")), "hello");
    tls_.cert_file = write("both.pem", own.key_pem + own.pem);
    tls_.key_file.clear();
    EXPECT_EQ(fetch(server.url("/", "localhost")), "hello");
}

TEST_F(TlsTest, FilesThatCannotBeUsedAreNamed) {
    auto error = [](const TlsOptions& options) { return TlsContext::create(options).error().message(); };
    EXPECT_EQ(error({.ca_file = dir_ + "/none"}),
              fmt::format("CA certificate {}/none: No such file or directory", dir_));
    const std::string text = write("text", "no certificate");
    EXPECT_EQ(error({.ca_file = text}).find("CA certificate " + text + ": "), 0u) << error({.ca_file = text});
    EXPECT_EQ(error({.key_file = text}), fmt::format("client key {}: its certificate is missing", text));
    const std::string own = write("own", authority_.issue({"a"}).pem);
    const std::string others_key = write("key", authority_.issue({"b"}).key_pem);
    EXPECT_EQ(error({.cert_file = own, .key_file = others_key}),
              fmt::format("client key {}: key values mismatch", others_key));
}

TEST_F(TlsTest, APlainServerIsRecognized) {
    Server plain([](Peer& peer) {
        peer.read();
        peer.answer("what?", "400 Bad Request");
    });
    EXPECT_EQ(fetch(fmt::format("https://127.0.0.1:{}/", plain.port())),
              fmt::format("!tls: 127.0.0.1:{} does not speak TLS; is it http:// instead of https://?",
                          plain.port()));
}

// Without close_notify, an attacker could have truncated the response.
TEST_F(TlsTest, DetectsTruncatedResponse) {
    Server server(
        [](Peer& peer) {
            peer.read_request();
            peer.write("HTTP/1.1 200 OK\r\n\r\nhalf");
            peer.interrupt();
        },
        {.tls = authority_.issue({"localhost"})});
    EXPECT_EQ(fetch(server.url("/", "localhost")), "!read: unexpected EOF");
}

TEST_F(TlsTest, ConnectsThroughProxyTunnel) {
    Server server(hello, {.tls = authority_.issue({"far.example"})});
    Server proxy([&](Peer& peer) {
        EXPECT_EQ(peer.read_request().find("CONNECT far.example:443 HTTP/1.1\r\n"), 0u);
        peer.write("HTTP/1.1 200 Connection established\r\n\r\n");
        peer.relay(server.port());
    });
    Client client({.tls = tls_, .proxy = {.https = fmt::format("127.0.0.1:{}", proxy.port())}});
    auto response = client.call({.url = "https://far.example/"}, kMinute);
    ASSERT_TRUE(response) << response.error().message();
    EXPECT_EQ(response->body, "hello");
}

}  // namespace
}  // namespace drover::http
