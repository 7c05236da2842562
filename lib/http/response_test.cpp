// SPDX-License-Identifier: Apache-2.0
// Tests which responses the client accepts.
#include <gtest/gtest.h>

#include "http/client.h"
#include "http/testing/server.h"

namespace drover::http {
namespace {

// Serves `bytes`, and closes. Returns "STATUS [name=value]... |body" or "!error".
std::string receive_raw(std::string_view bytes) {
    const testing::Server server([&](testing::Peer& peer) {
        peer.read_request();
        peer.write(bytes);
    });
    const auto response = Client().call({.url = server.url()}, kMinute);
    if (!response) return "!" + response.error().message();
    std::string out = std::to_string(response->status);
    for (const auto& [name, value] : response->headers) out += fmt::format(" {}={}", name, value);
    return out + " |" + response->body;
}

TEST(HttpResponse, AcceptsWhatRealServersSend) {
    const std::vector<std::pair<std::string_view, std::string_view>> responses = {
        {"HTTP/1.0 200 OK\r\n\r\nto the end", "200 |to the end"},
        {"HTTP/1.1 204 None: at all\r\nX: y\r\n z\r\n\r\n", "204 X=y z |"},
        {"HTTP/1.1 200\r\n\r\nno reason", "200 |no reason"},
        {"HTTP/1.1 200 OK\nX: y\n\nline feeds", "200 X=y |line feeds"},
        {"HTTP/1.1 200 OK\r\nContent-Encoding: aws-chunked\r\n\r\nx", "200 Content-Encoding=aws-chunked |x"},
        {"HTTP/1.1 103 Hints\r\nLink: a\r\n\r\nHTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n",
         "404 Content-Length=0 |"},
        {"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n3;a=b\r\nabc\r\n0\r\nT: "
         "x\r\n\r\n",
         "200 Content-Length=1 Transfer-Encoding=chunked |abc"},
    };
    for (const auto& [bytes, expected] : responses) EXPECT_EQ(receive_raw(bytes), expected);
}

TEST(HttpResponse, RejectsEveryTruncation) {
    EXPECT_EQ(receive_raw(""), "!EOF");
    for (const std::string_view whole :
         {"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
          "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n"})
        for (size_t size = 1; size < whole.size(); ++size) {
            const std::string result = receive_raw(whole.substr(0, size));
            EXPECT_TRUE(result == "!EOF" || result == "!unexpected EOF") << whole.substr(0, size) << result;
        }
}

TEST(HttpResponse, RejectsMalformedResponse) {
    for (const char* bytes : {"SSH-2.0-OpenSSH_9.2\r\n", "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n"})
        EXPECT_EQ(receive_raw(bytes).substr(0, 25), "!malformed HTTP response:") << bytes;
    EXPECT_EQ(receive_raw("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n")[0], '!');
}

TEST(HttpResponse, HasLimits) {
    const std::string start = "HTTP/1.1 200 OK\r\n";
    const auto repeat = [](const std::string& text, size_t count) {
        std::string out;
        while (count-- > 0) out += text;
        return out;
    };
    const std::string too_long = "!malformed HTTP response: its headers are longer than 262144 bytes";
    const std::string large = repeat("a: " + std::string(1000, 'x') + "\r\n", 300) + "\r\n";
    EXPECT_EQ(receive_raw(start + repeat("a:b\r\n", kHeadersMax + 1) + "\r\n"),
              "!malformed HTTP response: it has more than 1000 headers");
    EXPECT_EQ(receive_raw(start + large), too_long);
    EXPECT_EQ(receive_raw(start + "Transfer-Encoding: chunked\r\n\r\n0\r\n" + large), too_long);
    EXPECT_EQ(receive_raw(repeat("HTTP/1.1 100 Continue\r\n\r\n", 20'000)), too_long);
    EXPECT_EQ(receive_raw(start + "a: " + std::string(kHeadBytesMax, 'x') + "\r\n\r\n")[0], '!');
}

}  // namespace
}  // namespace drover::http
