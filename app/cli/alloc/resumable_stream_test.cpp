// SPDX-License-Identifier: Apache-2.0
// Tests that a followed log or file continues without a gap or a repetition.
#include "cli/alloc/resumable_stream.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "http/testing/server.h"

namespace drover::cli {
namespace {

std::string chunk_with_frame(int file, int end, std::string_view data) {
    const auto frame = fmt::format(R"({{"File":"alloc/logs/t.stdout.{}","Offset":{},"Data":"{}"}})", file,
                                   end, base64_encode(data));
    return fmt::format("{:x}\r\n{}\r\n", frame.size(), frame);
}

// Serves `first` and closes the connection, and then serves `rest` to a request that has `resumed_query`.
std::string read_interrupted(const std::string& path, const std::string& first,
                             const std::string& resumed_query, const std::string& rest) {
    std::atomic<int> requests = 0;
    const http::testing::Server server([&](http::testing::Peer& peer) {
        const auto request = peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
        if (requests++ == 0) return peer.write(first);
        EXPECT_PRED_FORMAT2(::testing::IsSubstring, resumed_query, request);
        peer.write(rest + "0\r\n\r\n");
    });
    api::ClientOptions options;
    options.address = server.url("");
    auto client = api::Client::create(options);
    std::string shown;
    EXPECT_TRUE(read_resumable_stream(*client, path, {}, {"end", 3},
                                      [&](const model::StreamFrame& frame) { shown += frame.data(); }));
    return shown;
}

TEST(ResumableStream, ALogContinuesInItsCurrentFile) {
    const auto rest = chunk_with_frame(0, 9, "tail") + chunk_with_frame(1, 7, "12abcde");
    EXPECT_EQ(read_interrupted("/v1/client/fs/logs/a", chunk_with_frame(1, 5, "abc"), "origin=start&offset=5",
                               rest),
              "abcde");
}

TEST(ResumableStream, AFileContinuesAtItsOffset) {
    EXPECT_EQ(read_interrupted("/v1/client/fs/stream/a", chunk_with_frame(0, 5, "abc"),
                               "origin=start&offset=5", chunk_with_frame(0, 7, "de")),
              "abcde");
}

TEST(ResumableStream, ATailOfAnEmptyLogContinuesAtTheStart) {
    EXPECT_EQ(read_interrupted("/v1/client/fs/logs/a", "2\r\n{}\r\n", "origin=start&offset=0",
                               chunk_with_frame(0, 5, "abcde")),
              "abcde");
}

}  // namespace
}  // namespace drover::cli
