// SPDX-License-Identifier: Apache-2.0
#include "http/response_reader.h"

#include <gtest/gtest.h>

#include "http/limits.h"

namespace drover::http {
namespace {

// Feeds `bytes` in chunks of `piece_bytes`, then EOF. Returns "STATUS [name=value]... |body" or "!error".
std::string read(std::string_view bytes, size_t piece_bytes, std::string_view method = "GET") {
    ResponseReader reader;
    reader.begin(method);
    std::string body;
    bool head = false;
    auto take = [&]() -> Status {
        if (!head) {
            DROVER_TRY(head, reader.read_head());
        }
        while (head) {
            DROVER_TRY(const std::string piece, reader.read_body());
            if (piece.empty()) break;
            body += piece;
        }
        return {};
    };
    for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
        const std::string_view piece = bytes.substr(at, piece_bytes);
        auto buffer = reader.buffer();
        piece.copy(buffer.data(), piece.size());
        reader.add(piece.size());
        if (Status taken = take(); !taken) return "!" + taken.error().message();
        if (head && reader.is_done()) break;
    }
    if (Status ended = reader.end(); !ended) return "!" + ended.error().message();
    std::string out = std::to_string(reader.status());
    for (const auto& [name, value] : reader.headers()) out += fmt::format(" {}={}", name, value);
    return out + " |" + body;
}

TEST(ResponseReader, ResultIsIndependentOfChunkSize) {
    const std::pair<std::string_view, std::string> responses[] = {
        {"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", "200 Content-Length=5 |hello"},
        {"HTTP/1.0 200 OK\r\n\r\nto the end", "200 |to the end"},
        {"HTTP/1.1 204 None\r\nX: y\r\n\r\n", "204 X=y |"},
        {"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n",
         "404 Content-Length=0 |"},
        {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3;a=b\r\nabc\r\nA\r\n0123456789\r\n0\r\nT: "
         "x\r\n\r\n",
         "200 Transfer-Encoding=chunked |abc0123456789"},
    };
    for (const auto& [bytes, wanted] : responses)
        for (size_t piece : {1, 2, 3, 7, 1000}) EXPECT_EQ(read(bytes, piece), wanted) << piece;
}

TEST(ResponseReader, RejectsTruncatedResponse) {
    EXPECT_EQ(read("", 10), "!EOF");
    for (const char* bytes : {"HTTP/1.1 20", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhell",
                              "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"})
        EXPECT_EQ(read(bytes, 10), "!unexpected EOF") << bytes;
}

TEST(ResponseReader, RejectsMalformedResponse) {
    for (const char* bytes :
         {"SSH-2.0-OpenSSH_9.2\r\n", "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
          "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n",
          "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
          "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n11111111111111111111\r\n"})
        EXPECT_EQ(read(bytes, 1000).substr(0, 25), "!malformed HTTP response:") << bytes;
}

TEST(ResponseReader, HasLimits) {
    const std::string start = "HTTP/1.1 200 OK\r\n", chunked = start + "Transfer-Encoding: chunked\r\n\r\n";
    std::string many = start;
    for (size_t i = 0; i <= kHeadersMax; ++i) many += "a:b\r\n";
    EXPECT_EQ(read(many + "\r\n", 4096), "!malformed HTTP response: it has more than 1000 headers");
    EXPECT_EQ(read(start + "a: " + std::string(kHeadBytesMax, 'x') + "\r\n\r\n", 4096),
              "!malformed HTTP response: its headers are longer than 262144 bytes");
    EXPECT_EQ(read(chunked + "5;" + std::string(2 * kHeadBytesMax, 'x') + "\r\n", 4096),
              "!malformed HTTP response: a chunk header exceeds 262144 bytes");
    EXPECT_EQ(read(chunked + "0\r\na: " + std::string(2 * kHeadBytesMax, 'x') + "\r\n\r\n", 4096),
              "!malformed HTTP response: a chunk header exceeds 262144 bytes");
}

}  // namespace
}  // namespace drover::http
