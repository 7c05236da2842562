// SPDX-License-Identifier: Apache-2.0
// Tests retries and their limits against a server with scripted faults, and what a prefix keeps between
// attempts.
#include <fcntl.h>
#include <gtest/gtest.h>

#include "agent/artifacts/requester.h"
#include "agent/artifacts/staged_prefix.h"
#include "base/files.h"
#include "base/strings.h"
#include "http/testing/server.h"

namespace drover::agent {
namespace {

std::string raw_reply(int status, const std::string& body = "", const std::string& headers = "") {
    return fmt::format("HTTP/1.1 {} X\r\nConnection: close\r\nContent-Length: {}\r\n{}\r\n{}", status,
                       body.size(), headers, body);
}

class RequesterTest : public ::testing::Test {
 protected:
    // Sets the responses, the last of which repeats.
    void script(std::vector<std::string> replies) {
        const std::lock_guard lock(mutex_);
        replies_ = std::move(replies);
        requests_.clear();
    }
    std::vector<std::string> requests() {
        const std::lock_guard lock(mutex_);
        return requests_;
    }
    std::string read_body() {
        const auto body = requester_.read(make_request_, 100);
        return body ? *body : body.error().message();
    }
    std::string download_body() {
        const UniqueFd file(::open("/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
        http::ContentVersion version;
        const Status status = requester_.download(make_request_, file.get(), version, {});
        return status ? *read_file(fmt::format("/proc/self/fd/{}", file.get())) : status.error().message();
    }
    std::string revalidate(const std::string& validator = "\"1\"") {
        const auto unchanged = requester_.is_unchanged(make_request_, {.validator = validator});
        return unchanged ? fmt::to_string(*unchanged) : unchanged.error().message();
    }

    std::mutex mutex_;
    std::vector<std::string> replies_, requests_;
    http::testing::Server server_{[this](http::testing::Peer& peer) {
        const std::string request = peer.read_request();
        const std::lock_guard lock(mutex_);
        requests_.push_back(request);
        peer.write(replies_[std::min(requests_.size(), replies_.size()) - 1]);
    }};
    http::Request request_{.url = server_.url()};
    int signatures_ = 0;
    RequestFactory make_request_ = [this](http::Canceller&) {
        http::Request request = request_;
        request.headers.emplace_back("X-Signature", std::to_string(++signatures_));
        return request;
    };
    http::Client client_;
    http::Canceller canceller_;
    Requester requester_{client_, canceller_, {.attempts_max = 3, .first_delay_ns = kMillisecond}};
};

TEST_F(RequesterTest, SignsEachAttempt) {
    script({raw_reply(429), "", raw_reply(200, "ok")});
    EXPECT_EQ(read_body(), "ok");
    EXPECT_NE(requests().back().find("X-Signature: 3\r\n"), std::string::npos);
    script({raw_reply(400, "<Error><Code>RequestTimeout</Code></Error>"), raw_reply(200, "ok")});
    EXPECT_EQ(download_body(), "ok");
    EXPECT_NE(requests().back().find("X-Signature: 5\r\n"), std::string::npos);
    script({raw_reply(503), raw_reply(304)});
    EXPECT_EQ(revalidate(), "true");
    EXPECT_NE(requests().back().find("X-Signature: 7\r\n"), std::string::npos);
}

TEST_F(RequesterTest, ReadsRetryAfter) {
    script({raw_reply(429, "", "Retry-After: 3600\r\n")});
    for (const std::string& error : {read_body(), download_body(), revalidate()})
        EXPECT_TRUE(error.starts_with("bad response code: 429 (the service requested a retry after 1h"))
            << error;
    EXPECT_EQ(requests().size(), 3U);
}

TEST_F(RequesterTest, OnlyNewBytesRestoreTheAttempts) {
    const std::string tag = "ETag: \"1\"\r\n";
    std::vector<std::string> bytewise{"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n" + tag + "\r\n0"};
    for (int i = 1; i < 6; ++i)
        bytewise.push_back(
            raw_reply(206, std::to_string(i), fmt::format("{0}Content-Range: bytes {1}-{1}/6\r\n", tag, i)));
    script(bytewise);
    EXPECT_EQ(download_body(), "012345");
    script({"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n012"});  // cannot resume
    EXPECT_EQ(download_body(), "unexpected EOF (after 3 attempts)");
}

TEST_F(RequesterTest, AnOutageIsNotAChange) {
    script({raw_reply(503)});
    EXPECT_EQ(revalidate(), "bad response code: 503 (after 3 attempts)");
    script({raw_reply(400)});
    EXPECT_EQ(revalidate(), "false");
}

TEST_F(RequesterTest, SendsAValidatorInItsOwnHeader) {
    for (const char* header : {"If-None-Match: \"1\"", "If-None-Match: CJ2x9A=",
                               "If-Modified-Since: Thu, 01 Jan 2026 00:00:00 GMT"}) {
        script({raw_reply(304)});
        const std::string line = header;
        EXPECT_EQ(revalidate(line.substr(line.find(' ') + 1)), "true");
        EXPECT_NE(requests().back().find(line), std::string::npos) << line;
    }
}

TEST_F(RequesterTest, NamesTheRegionOnlyIfItIsTheCause) {
    request_.headers = {
        {"Authorization", "AWS4-HMAC-SHA256 Credential=id/20260101/eu-west-1/s3/aws4_request"}};
    script({raw_reply(400, "", "x-amz-bucket-region: eu-west-2\r\n")});
    EXPECT_EQ(read_body(),
              "bad response code: 400 (the bucket is in region eu-west-2: name that region in the source)");
    script({raw_reply(400, "", "x-amz-bucket-region: eu-west-1\r\n")});
    EXPECT_EQ(read_body(), "bad response code: 400");
}

TEST_F(RequesterTest, RedirectsToAnotherOriginCarryNoCredentials) {
    const http::testing::Server other([](http::testing::Peer& peer) {
        const bool leaked = peer.read_request().find("secret") != std::string::npos;
        peer.write(raw_reply(leaked ? 200 : 403, "leaked"));
    });
    request_.headers = {{"Authorization", "Bearer secret"}, {"x-amz-security-token", "secret"}};
    script({raw_reply(307, "", "Location: " + other.url() + "\r\n")});
    for (const std::string& error : {read_body(), download_body()})
        EXPECT_EQ(error,
                  "bad response code: 403 (after a redirect; credentials are not sent to another host)");
}

TEST_F(RequesterTest, ErrorsRepeatNoSecret) {
    request_ = {.url = server_.url("/?a=in-query", "me:password@127.0.0.1"),
                .headers = {{"Name", "in-header"}}};
    script({raw_reply(403, "/?a=in-query password in-header " + base64_encode("me:password"),
                      "Content-Type: text/plain\r\n")});
    EXPECT_EQ(download_body(), "bad response code: 403: /?[redacted] [redacted] [redacted] [redacted]");
}

TEST(ArtifactPrefix, KeepsOnlyWhatTheNewListingConfirms) {
    char root[] = "/tmp/drover-prefix-XXXXXX";
    ASSERT_NE(::mkdtemp(root), nullptr);
    UserPool users(80'000, 80'100);
    {
        StagedPrefix prefix(*Staging::make(std::string(root) + "/staging", users), "");
        const auto downloaded = [&](const PrefixListing& listing) {
            EXPECT_TRUE(prefix.remove_outdated(listing));
            std::string paths;
            for (const auto& object : listing)
                EXPECT_TRUE(prefix.stage(object.first, object.second, [&](int file, http::ContentVersion&) {
                    paths += object.first + " ";
                    return write_all(file, object.second);
                })) << object.first;
            return paths;
        };
        downloaded({{"/same", "1"},
                    {"/changed", "long"},
                    {"/unversioned", ""},
                    {"/gone/a", "1"},
                    {"/dir/a/b", "1"}});
        EXPECT_EQ(downloaded({{"/same", "1"}, {"/changed", "2"}, {"/unversioned", ""}, {"/dir", "1"}}),
                  "/changed /dir /unversioned ");
        EXPECT_EQ(join(*prefix.directory().list(), " "), "changed dir same unversioned");
        EXPECT_EQ(*prefix.directory().read("changed", 10), "2");

        EXPECT_FALSE(prefix.stage("/cut", "1", [](int file, http::ContentVersion& version) -> Status {
            version.validator = "tag";
            DROVER_CHECK(write_all(file, "half"));
            return make_error(Code::Unavailable, "cut");
        }));
        const auto resumed = prefix.stage("/cut", "1", [](int, http::ContentVersion& version) {
            EXPECT_EQ(version.validator, "tag");
            return Status();
        });
        EXPECT_EQ(resumed.value_or(0), 4U);
    }
    EXPECT_TRUE(remove_tree(root));
}

}  // namespace
}  // namespace drover::agent
