// SPDX-License-Identifier: Apache-2.0
#include "http/url.h"

#include <gtest/gtest.h>

namespace drover::http {
namespace {

std::string shown(std::string_view text) {
    auto url = parse_url(text);
    return url ? url->text() : "!" + url.error().message();
}

TEST(Url, HasHostPortAndTarget) {
    auto url = parse_url("HTTPS://User:p%40ss@Example.COM:8443/a%20b/c?x=%2F#part");
    ASSERT_TRUE(url) << url.error().message();
    EXPECT_TRUE(url->tls);
    EXPECT_EQ(url->host, "example.com");
    EXPECT_EQ(url->port, 8443);
    EXPECT_EQ(url->target, "/a%20b/c?x=%2F");
    EXPECT_EQ(url->user_info, "User:p@ss");
    EXPECT_EQ(url->text(), "https://example.com:8443/a%20b/c?x=%2F");
    EXPECT_EQ(shown("http://h"), "http://h/");
    EXPECT_EQ(shown("http://h:80?q"), "http://h/?q");
    EXPECT_EQ(shown("http://[::1]:8500/v1"), "http://[::1]:8500/v1");
    EXPECT_EQ(parse_url("http://[::1]:8500/v1")->host, "::1");
}

TEST(Url, EscapesInvalidCharacters) {
    EXPECT_EQ(shown("http://h/a b/{x}?y=[1]|ü"), "http://h/a%20b/%7Bx%7D?y=%5B1%5D%7C%C3%BC");
}

TEST(Url, ErrorsOmitPassword) {
    EXPECT_EQ(shown("ftp://u:secret@h/x"),
              "!invalid address 'ftp://...@h/x': unsupported scheme \"ftp\": expected http or https");
    EXPECT_EQ(shown("u:secret@h/x"),
              "!invalid address '...@h/x': expected a URL like https://host:port/path");
    EXPECT_EQ(shown("http:///x?token=secret"), "!invalid address 'http:///x?': the host is missing");
    EXPECT_EQ(shown("http:///x"), "!invalid address 'http:///x': the host is missing");
    EXPECT_EQ(shown("http://h:99999/"),
              "!invalid address 'http://h:99999/': invalid port \"99999\": expected 1 to 65535");
    for (const char* url :
         {"http://h%0d%0aX/", "http://h\r\nX: y/", "http://::1/", "http://[h]/", "http://[::1/"})
        EXPECT_NE(shown(url).find("expected a host name of letters"), std::string::npos) << shown(url);
    EXPECT_EQ(shown("https:?"), "!invalid address 'https:?': expected a URL like https://host:port/path");
}

TEST(Url, ResolvesRelativeLocations) {
    const Url base = *parse_url("https://u:p@h:81/a/b/c?q=1");
    auto to = [&](std::string_view location) {
        auto url = resolve_url(base, location);
        return url ? url->text() : "!" + url.error().message();
    };
    EXPECT_EQ(to("../d e"), "https://h:81/a/d%20e");
    EXPECT_EQ(to("/x/./y/../../z/.?y#part"), "https://h:81/z/?y");
    EXPECT_EQ(to("?r"), "https://h:81/a/b/c?r");
    EXPECT_EQ(to(""), "https://h:81/a/b/c?q=1");
    EXPECT_EQ(to("//other/x"), "https://other/x");
    EXPECT_EQ(to("http://other:82/x"), "http://other:82/x");
    EXPECT_EQ(to("file:///etc/passwd"),
              "!invalid address 'file:///etc/passwd': unsupported scheme \"file\": expected http or https");
}

}  // namespace
}  // namespace drover::http
