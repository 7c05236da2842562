// SPDX-License-Identifier: Apache-2.0
// Tests the client's certificate verification and its error messages.
#include "http/tls.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "http/client.h"
#include "http/testing/server.h"
#include "http/wait.h"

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

TEST_F(TlsTest, IgnoresTheFinalDotOfAName) {
    tls_.server_name = "drover.example.test.";
    for (const char* name : {"drover.example.test", "*.example.test"})
        EXPECT_EQ(fetch(authority_.issue({name})), "hello") << name;
    EXPECT_NE(fetch(authority_.issue({"other.example.test"})), "hello");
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

TEST_F(TlsTest, FindsSystemRootsUnderAnyName) {
    write("README", "-----BEGIN CERTIFICATE-----\nnot one\n");
    ::setenv("SSL_CERT_DIR", ("/nonexistent:" + dir_).c_str(), 1);
    tls_ = {};
    EXPECT_EQ(fetch(authority_.issue({"localhost"})), "hello");
    tls_.ca_pem = Authority("Another").pem();
    EXPECT_NE(fetch(authority_.issue({"localhost"})), "hello");
    tls_.with_system_cas = true;
    EXPECT_EQ(fetch(authority_.issue({"localhost"})), "hello");
    ::unsetenv("SSL_CERT_DIR");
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
    tls_.allow_truncation = true;
    EXPECT_EQ(fetch(server.url("/", "localhost")), "half");
}

void accept_socks(Peer& peer) {
    peer.read();
    peer.write("\5\2");  // requires a password
    EXPECT_EQ(peer.read(), "\1\2me\6p:%41@");
    peer.write({"\1\0", 2});
    EXPECT_EQ(peer.read().substr(3), "\3\13far.example\1\273");
    peer.write({"\5\0\0\1\0\0\0\0\0\0", 10});
}

void accept_connect(Peer& peer) {
    const std::string request = peer.read_request();
    EXPECT_TRUE(request.starts_with("CONNECT far.example:443 HTTP/1.1\r\n")) << request;
    EXPECT_NE(request.find("Basic " + base64_encode("me:p:%41@")), request.npos) << request;
    EXPECT_EQ(request.find("secret"), request.npos) << request;
    peer.write("HTTP/1.1 200 Connection established\n\n");
}

std::string read_raw(Connection& connection) {
    for (std::string buffer(1000, '\0');;) {
        const auto io = connection.read(buffer.data(), buffer.size());
        if (!io || io->wait_for == 0) return io ? buffer.substr(0, io->bytes) : io.error().message();
        wait_for({connection.fd(), io->wait_for, kForever});
    }
}

TEST_F(TlsTest, RequestsAndRawConnectionsPassEveryKindOfProxy) {
    const Server server(hello, {.tls = authority_.issue({"server.global.nomad"})});
    tls_.server_name = "server.global.nomad";
    for (const std::string scheme : {"http", "https", "socks5", "socks5h"}) {
        SCOPED_TRACE(scheme);
        const Server proxy(
            [&](Peer& peer) {
                (scheme.starts_with("socks") ? accept_socks : accept_connect)(peer);
                peer.relay(server.port());
            },
            {.tls = scheme == "https" ? std::optional(authority_.issue({"127.0.0.1"})) : std::nullopt});
        const Client client(
            {.tls = tls_,
             .proxy = {.https = fmt::format("{}://me:p:%2541%40@127.0.0.1:{}", scheme, proxy.port())}});
        for (int i = 0; i < 2; ++i) {
            const auto response =
                client.call({.url = "https://far.example/", .headers = {{"X-Token", "secret"}}}, kMinute);
            EXPECT_EQ(response ? response->body : response.error().message(), "hello");
        }
        EXPECT_EQ(proxy.connections(), 1);
        auto connection = client.dial("https://far.example/");
        ASSERT_TRUE(connection) << connection.error().message();
        ASSERT_TRUE(connection->write("GET / HTTP/1.1\r\n\r\n"));
        EXPECT_EQ(read_raw(*connection).substr(0, 12), "HTTP/1.1 200");
    }
}

TEST_F(TlsTest, AnHttpsProxyAndTheServerAreVerifiedSeparately) {
    const auto error = [&](const std::string& name) {
        const Server server(hello, {.tls = authority_.issue({name})});
        const Server proxy(
            [&](Peer& peer) {
                if (peer.read_request().empty()) return;
                peer.write("HTTP/1.1 200 OK\r\n\r\n");
                peer.relay(server.port());
            },
            {.tls = authority_.issue({name})});
        const auto response = Client({.tls = tls_, .proxy = {.https = proxy.url()}})
                                  .call({.url = "https://far.example/"}, kMinute);
        EXPECT_TRUE(!response && cause_of(response.error()) == Cause::WrongName);
        return response ? "" : replace_all(response.error().message(), std::to_string(proxy.port()), "N");
    };
    EXPECT_EQ(error("127.0.0.1"), "tls: far.example: the certificate is for 127.0.0.1");
    tls_.skip_verify = true;
    EXPECT_EQ(error("far.example"),
              "proxy 127.0.0.1:N: tls: 127.0.0.1:N: the certificate is for far.example");
}

}  // namespace
}  // namespace drover::http
