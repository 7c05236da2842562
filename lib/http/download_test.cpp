// SPDX-License-Identifier: Apache-2.0
#include "http/download.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include "base/files.h"
#include "base/strings.h"
#include "http/testing/server.h"

namespace drover::http {
namespace {

using testing::Peer;
using testing::Server;

class DownloadTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-download-XXXXXX";
        file_.reset(::mkstemp(name));
        ASSERT_TRUE(file_);
        path_ = name;
    }
    void TearDown() override { ::unlink(path_.c_str()); }

    std::string fetch(const Server& server, const DownloadOptions& options = {}) {
        const Status done = download(Client(), {.url = server.url()}, file_.get(), version_, options);
        return done ? "ok" : done.error().message();
    }
    std::string content() { return *read_file(path_); }

    UniqueFd file_;
    std::string path_;
    ContentVersion version_;
};

TEST_F(DownloadTest, ResumesInterruptedDownload) {
    std::atomic<int> requests = 0;
    std::string second;
    Server server([&](Peer& peer) {
        const std::string request = peer.read_request();
        if (++requests == 1)
            return peer.write("HTTP/1.1 200 OK\r\nContent-Length: 10\r\nETag: \"v1\"\r\n\r\n0123");
        second = request;
        peer.answer("456789", "206 Partial Content", "Content-Range: bytes 4-9/10\r\nETag: \"v1\"\r\n");
    });
    std::vector<std::string> steps;
    const DownloadOptions options{.progress = [&](uint64_t received, uint64_t total) {
        steps.push_back(fmt::format("{}/{}", received, total));
    }};
    EXPECT_EQ(fetch(server, options), "unexpected EOF");
    EXPECT_EQ(version_.validator, "\"v1\"");
    EXPECT_EQ(fetch(server, options), "ok");
    EXPECT_EQ(content(), "0123456789");
    EXPECT_NE(second.find("Range: bytes=4-\r\nIf-Range: \"v1\"\r\n"), std::string::npos) << second;
    EXPECT_EQ(steps, (std::vector<std::string>{"4/10", "10/10"}));
}

TEST_F(DownloadTest, RestartsIfContentChanged) {
    ASSERT_TRUE(write_all(file_.get(), "old and longer"));
    version_ = {.validator = "\"old\""};
    Server changed([](Peer& peer) {
        while (!peer.read_request().empty()) peer.answer("new", "200 OK", "ETag: \"new\"\r\n");
    });
    EXPECT_EQ(fetch(changed), "ok");
    EXPECT_EQ(content(), "new");

    // This server ignores If-Range, and its file is shorter than our partial one.
    Server shorter([](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            if (request.find("Range:") != request.npos)
                peer.answer("", "416 Range Not Satisfiable", "Content-Range: bytes */1\r\n");
            else
                peer.answer("x");
        }
    });
    EXPECT_EQ(fetch(shorter), "ok");
    EXPECT_EQ(content(), "x");
}

TEST_F(DownloadTest, RestartsIfServerIgnoresIfRange) {
    const std::vector<std::pair<std::string, std::string>> responses{
        {"206 Partial Content", "Content-Range: bytes 3-5/6\r\nETag: \"new\"\r\n"},
        {"206 Partial Content", "Content-Range: bytes 3-5/6\r\n"},
        {"416 Range Not Satisfiable", "Content-Range: bytes */3\r\nETag: \"new\"\r\n"},
        {"416 Range Not Satisfiable", "Content-Range: bytes */3\r\n"}};
    for (const auto& response : responses) {
        ASSERT_TRUE(write_file(path_, "old"));
        version_ = {.validator = "\"old\""};
        Server server([&](Peer& peer) {
            for (std::string request; !(request = peer.read_request()).empty();) {
                if (request.find("Range:") != request.npos)
                    peer.answer("new", response.first, response.second);
                else
                    peer.answer("newnew");
            }
        });
        EXPECT_EQ(fetch(server), "ok");
        EXPECT_EQ(content(), "newnew") << response.second;
    }
}

TEST_F(DownloadTest, RestartsIfOnlySizeOrWeakTagChanged) {
    const std::string modified = "Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n";
    for (const std::string changed : {"Content-Range: bytes 3-6/7\r\nETag: W/\"old\"\r\n",
                                      "Content-Range: bytes 3-5/6\r\nETag: W/\"new\"\r\n"}) {
        version_ = {};
        Server interrupted([&](Peer& peer) {
            peer.read_request();
            peer.write("HTTP/1.1 200 OK\r\nContent-Length: 6\r\nETag: W/\"old\"\r\n" + modified + "\r\nold");
        });
        EXPECT_EQ(fetch(interrupted), "unexpected EOF");
        Server server([&](Peer& peer) {
            for (std::string request; !(request = peer.read_request()).empty();) {
                if (request.find("Range:") != request.npos)
                    peer.answer("new", "206 Partial Content", changed + modified);
                else
                    peer.answer("newnew");
            }
        });
        EXPECT_EQ(fetch(server), "ok");
        EXPECT_EQ(content(), "newnew") << changed;
    }
}

TEST_F(DownloadTest, ResumesOnlyIfRedirectsLeadToTheSameFile) {
    const std::string modified = "Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n", tag = "ETag: \"1\"\r\n";
    struct Case {
        std::string validator, location, expected;
    };
    for (const Case& one :
         {Case{modified, "/v1?a", "oldnew"}, Case{modified, "/v2?a", "newnew"},
          Case{modified, "/v1?b", "newnew"}, Case{tag, "/v1?b", "oldnew"}, Case{tag, "/v2?a", "newnew"}}) {
        version_ = {};
        const auto fetch_from = [&](const std::string& location, bool interrupt) {
            const Server server([&](Peer& peer) {
                for (std::string request; !(request = peer.read_request()).empty();) {
                    if (!starts_with(request, "GET /v"))
                        peer.answer("", "302 Found", "Location: " + location + "\r\n");
                    else if (interrupt)
                        return peer.write("HTTP/1.1 200 OK\r\nContent-Length: 6\r\n" + one.validator +
                                          "\r\nold");
                    else if (request.find("Range:") != request.npos)
                        peer.answer("new", "206 Partial Content",
                                    "Content-Range: bytes 3-5/6\r\n" + one.validator);
                    else
                        peer.answer("newnew");
                }
            });
            return download(Client(), {.url = server.url(), .redirects_max = 1}, file_.get(), version_, {});
        };
        EXPECT_FALSE(fetch_from("/v1?a", true));
        EXPECT_TRUE(fetch_from(one.location, false));
        EXPECT_EQ(content(), one.expected) << one.validator << one.location;
    }
}

TEST_F(DownloadTest, ShortRangeDoesNotCompleteTheFile) {
    ASSERT_TRUE(write_all(file_.get(), "01"));
    version_.validator = "\"v\"";
    Server server([](Peer& peer) {
        peer.read_request();
        peer.answer("23", "206 Partial Content", "Content-Range: bytes 2-3/10\r\nETag: \"v\"\r\n");
    });
    EXPECT_EQ(fetch(server), "unexpected EOF");
    EXPECT_EQ(content(), "0123");
}

TEST_F(DownloadTest, DoesNotTrustModificationTimeInCurrentSecond) {
    Server server([](Peer& peer) {
        peer.read_request();
        peer.answer("x", "200 OK",
                    fmt::format("Date: {0}\r\nLast-Modified: {0}\r\n", "Thu, 01 Jan 2026 00:00:00 GMT"));
    });
    EXPECT_EQ(fetch(server), "ok");
    EXPECT_EQ(version_.validator, "");
}

TEST_F(DownloadTest, SkipsCompleteFile) {
    ASSERT_TRUE(write_all(file_.get(), "all"));
    version_.validator = "\"v\"";
    Server server([](Peer& peer) {
        peer.read_request();
        peer.answer("", "416 Range Not Satisfiable", "Content-Range: bytes */3\r\nETag: \"v\"\r\n");
    });
    EXPECT_EQ(fetch(server), "ok");
    EXPECT_EQ(content(), "all");
}

TEST_F(DownloadTest, FailsForOversizedOrMissingFile) {
    Server sized([](Peer& peer) {
        peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\nContent-Length: 1000000000000\r\n\r\n");
    });
    EXPECT_EQ(fetch(sized, {.bytes_max = 5}), "the download has more than 5 bytes");
    Server unsized([](Peer& peer) {
        peer.read_request();
        peer.write("HTTP/1.1 200 OK\r\n\r\n0123456789");
    });
    EXPECT_EQ(fetch(unsized, {.bytes_max = 5}), "the download has more than 5 bytes");
    Server missing([](Peer& peer) {
        peer.read_request();
        peer.answer("no", "404 Not Found");
    });
    EXPECT_EQ(fetch(missing), "bad response code: 404");
}

}  // namespace
}  // namespace drover::http
