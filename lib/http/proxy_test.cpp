// SPDX-License-Identifier: Apache-2.0
#include "http/proxy.h"

#include <gtest/gtest.h>

namespace drover::http {
namespace {

std::string way(const std::string& url, const std::string& no_proxy = "") {
    auto proxy = proxy_for({"http://plain:3128", "secure:3129", no_proxy}, *parse_url(url));
    if (!proxy) return "!" + proxy.error().message();
    return *proxy ? (*proxy)->name() : "direct";
}

TEST(Proxy, SelectsProxyByScheme) {
    EXPECT_EQ(way("http://example.com"), "plain:3128");
    EXPECT_EQ(way("https://example.com"), "secure:3129");
}

TEST(Proxy, LoopbackBypassesProxy) {
    for (const char* url :
         {"http://localhost:80", "http://127.0.0.1:4646", "http://127.8.8.8/", "http://[::1]/"})
        EXPECT_EQ(way(url), "direct") << url;
}

TEST(Proxy, HostsOfNoProxyAreReachedDirectly) {
    const std::string list =
        " example.com, .inner.org,*.stars.org,10.0.0.0/8,192.168.1.1,fd00::/8,ports.org:8080,[fe80::1]:81";
    for (const char* url :
         {"http://example.com", "http://EXAMPLE.com", "http://a.example.com", "http://a.inner.org",
          "http://a.stars.org", "http://10.200.3.4", "http://192.168.1.1:99", "http://[fd00::7]",
          "http://ports.org:8080", "http://[fe80::1]:81"})
        EXPECT_EQ(way(url, list), "direct") << url;
    for (const char* url :
         {"http://notexample.com", "http://inner.org", "http://stars.org", "http://11.0.0.1",
          "http://192.168.1.11", "http://[fe00::7]", "http://ports.org", "http://[fe80::1]:82"})
        EXPECT_EQ(way(url, list), "plain:3128") << url;
    EXPECT_EQ(way("http://11.0.0.1", "a,*"), "direct");
}

TEST(Proxy, EachSchemeHasADefaultPort) {
    const auto name = [](const std::string& address) {
        const auto proxy = proxy_for({address, "", ""}, *parse_url("http://h"));
        return proxy ? proxy->value_or(Proxy()).name() : proxy.error().message();
    };
    EXPECT_EQ(name("p"), "p:80");
    EXPECT_EQ(name("https://p"), "p:443");
    EXPECT_EQ(name("SOCKS5://u:secret@p"), "p:1080");
    EXPECT_EQ(name("socks5h://p:80/"), "p:80");
    EXPECT_EQ(name("ftp://u:secret@p"),
              "proxy: unsupported scheme \"ftp\": expected http, https, socks5 or socks5h");
}

}  // namespace
}  // namespace drover::http
