// SPDX-License-Identifier: Apache-2.0
// Tests that each byte is downloaded once, across concurrent requests and agent restarts.
#include "agent/artifacts/downloads.h"

#include <gtest/gtest.h>

#include <atomic>
#include <condition_variable>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "http/testing/server.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

using http::testing::Peer;
using http::testing::Server;

constexpr const char* kAbcSum = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

std::string content(const Result<Downloads::File>& file) {
    if (!file) return file.error().message();
    std::string bytes(64, '\0');
    const ssize_t got = ::pread((*file)->get(), bytes.data(), bytes.size(), 0);
    bytes.resize(got > 0 ? static_cast<size_t>(got) : 0);
    return bytes;
}

// Collects the result of one request.
class Caller {
 public:
    Downloads::Done done() {
        return [this](Result<Downloads::File> file) {
            std::lock_guard lock(mutex_);
            answer_ = content(file);
            changed_.notify_all();
        };
    }
    std::string answer() {
        std::unique_lock lock(mutex_);
        changed_.wait_for(lock, std::chrono::seconds(30), [this] { return answer_.has_value(); });
        return answer_.value_or("(no answer)");
    }

 private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::optional<std::string> answer_;
};

class DownloadsTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-downloads-XXXXXX";
        dir_ = ::mkdtemp(name);
        boot();
    }
    void TearDown() override {
        end();
        EXPECT_TRUE(remove_tree(dir_));
    }
    void boot(const std::string& boot_id = "b1") {
        end();
        pool_ = std::make_unique<boost::asio::thread_pool>(4);
        downloads_ = std::make_unique<Downloads>(dir_ + "/kept", boot_id, *pool_);
    }
    void end() {
        if (!pool_) return;
        downloads_->stop();
        pool_->join();
        downloads_.reset();
        pool_.reset();
    }
    static Download of(const std::string& url, const char* sum = nullptr) {
        Download what{.identity = url,
                      .request = [url](http::Canceller&) { return http::Request{.url = url}; }};
        if (sum != nullptr) what.checksum = Checksum{"sha256", sum};
        what.timeout_ns = kMinute;
        return what;
    }
    std::string fetch(const Download& what) {
        Caller caller;
        downloads_->get(what, nullptr, caller.done());
        return caller.answer();
    }

    std::string dir_;
    std::unique_ptr<boost::asio::thread_pool> pool_;
    std::unique_ptr<Downloads> downloads_;
};

TEST_F(DownloadsTest, ConcurrentRequestsShareOneDownload) {
    std::promise<void> all_asked;
    Server server([&, asked = all_asked.get_future().share()](Peer& peer) {
        peer.read_request();
        asked.wait();
        peer.answer("abc");
    });
    std::vector<Caller> callers(100);
    for (Caller& caller : callers) downloads_->get(of(server.url()), nullptr, caller.done());
    all_asked.set_value();
    for (Caller& caller : callers) EXPECT_EQ(caller.answer(), "abc");
    EXPECT_EQ(server.connections(), 1);
}

TEST_F(DownloadsTest, ResumesAfterAnAgentRestart) {
    std::promise<void> half_there;
    std::string second;
    Server server([&](Peer& peer) {
        const std::string request = peer.read_request();
        if (request.find("Range:") == std::string::npos) {
            peer.write("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nETag: \"v\"\r\n\r\na");
            peer.read();  // until the client disconnects
        } else {
            second = request;
            peer.answer("bc", "206 Partial Content", "Content-Range: bytes 1-2/3\r\nETag: \"v\"\r\n");
        }
    });
    Caller given_up;
    downloads_->get(
        of(server.url(), kAbcSum), [&](uint64_t, uint64_t) { half_there.set_value(); }, given_up.done());
    half_there.get_future().wait();
    boot();
    EXPECT_NE(given_up.answer(), "abc");
    EXPECT_EQ(fetch(of(server.url(), kAbcSum)), "abc");
    EXPECT_NE(second.find("Range: bytes=1-"), std::string::npos) << second;
}

TEST_F(DownloadsTest, AFileWithAChecksumIsDownloadedOnce) {
    Server server([](Peer& peer) {
        while (!peer.read_request().empty()) peer.answer("abc");
    });
    EXPECT_EQ(fetch(of(server.url(), kAbcSum)), "abc");
    EXPECT_EQ(fetch(of(server.url(), kAbcSum)), "abc");
    boot();
    EXPECT_EQ(fetch(of(server.url(), kAbcSum)), "abc");
    boot("another boot");  // the checksum is verified again after a reboot
    EXPECT_EQ(fetch(of(server.url(), kAbcSum)), "abc");
    EXPECT_EQ(server.connections(), 1);
}

TEST_F(DownloadsTest, AFileWithoutAChecksumIsRevalidated) {
    std::string version = "\"1\"", asked;
    Server server([&](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            asked += request.find("If-None-Match: " + version) != std::string::npos ? "same " : "new ";
            if (asked.ends_with("same "))
                peer.write("HTTP/1.1 304 Not Modified\r\n\r\n");
            else
                peer.answer("content " + version, "200 OK", "ETag: " + version + "\r\n");
        }
    });
    EXPECT_EQ(fetch(of(server.url())), "content \"1\"");
    EXPECT_EQ(fetch(of(server.url())), "content \"1\"");
    EXPECT_EQ(asked, "new same ");
    version = "\"2\"";
    EXPECT_EQ(fetch(of(server.url())), "content \"2\"");
}

TEST_F(DownloadsTest, AFailedRefreshLeavesNoEmptyFileInTheCache) {
    std::atomic<bool> refusing = false;
    Server server([&](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            if (refusing)
                peer.answer("", "403 Forbidden");
            else if (request.find("If-None-Match") != std::string::npos)
                peer.write("HTTP/1.1 304 Not Modified\r\n\r\n");
            else
                peer.answer("abc", "200 OK", "ETag: \"1\"\r\n");
        }
    });
    EXPECT_EQ(fetch(of(server.url())), "abc");
    refusing = true;
    EXPECT_EQ(fetch(of(server.url())), "bad response code: 403");
    refusing = false;
    EXPECT_EQ(fetch(of(server.url())), "abc");
}

// When many allocations arrive together, the last one may request the file after the download has finished.
// It must get the cached file, although the server sends no ETag for revalidation.
TEST_F(DownloadsTest, ATaskThatWasAlreadyWaitingSkipsRevalidation) {
    std::atomic<int> sent = 0;
    Server server([&](Peer& peer) {
        while (!peer.read_request().empty()) {
            ++sent;
            peer.answer("abc");
        }
    });
    Download what = of(server.url());
    what.wanted_since_ns = unix_now() - kSecond;  // file timestamps lag the clock slightly
    EXPECT_EQ(fetch(what), "abc");
    EXPECT_EQ(fetch(what), "abc");
    EXPECT_EQ(sent, 1);
    what.wanted_since_ns = unix_now() + kSecond;
    EXPECT_EQ(fetch(what), "abc");
    EXPECT_EQ(sent, 2);
}

TEST_F(DownloadsTest, AChecksumMismatchIsReportedAndNotCached) {
    Server server([](Peer& peer) {
        while (!peer.read_request().empty()) peer.answer("abd");
    });
    const std::string answer = fetch(of(server.url(), kAbcSum));
    EXPECT_TRUE(starts_with(answer, "checksum mismatch: expected sha256:ba78")) << answer;
    EXPECT_EQ(list_dir(dir_ + "/kept")->size(), 0u);
}

TEST_F(DownloadsTest, AbortsOnlyWhenTheLastRequestIsCancelled) {
    std::promise<void> begun, resume;
    Server server([&, wait = resume.get_future().share()](Peer& peer) {
        peer.read_request();
        begun.set_value();
        wait.wait();
        peer.answer("abc");
    });
    Caller first, second;
    const uint64_t one = downloads_->get(of(server.url()), nullptr, first.done());
    downloads_->get(of(server.url()), nullptr, second.done());
    begun.get_future().wait();
    downloads_->cancel(one);
    EXPECT_EQ(first.answer(), "cancelled");
    resume.set_value();
    EXPECT_EQ(second.answer(), "abc");

    std::promise<void> gone;
    Server silent([&](Peer& peer) {
        peer.read_request();
        peer.read();
        gone.set_value();
    });
    Caller only;
    const uint64_t number = downloads_->get(of(silent.url()), nullptr, only.done());
    EXPECT_TRUE(test_support::eventually([&] { return silent.connections() != 0; }));
    downloads_->cancel(number);
    EXPECT_EQ(only.answer(), "cancelled");
    gone.get_future().wait();
}

}  // namespace
}  // namespace drover::agent
