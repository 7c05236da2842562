// SPDX-License-Identifier: Apache-2.0
// Tests that large request and response bodies take turns, and that small ones do not.
#include <atomic>
#include <mutex>

#include "api/server/context.h"
#include "api/testing/http_fixture.h"
#include "tests/support/eventually.h"

namespace drover::api {
namespace {

class LargeBodies : public testing::HttpServerTest {
 protected:
    static constexpr size_t kBytes = 4 * kLargeBodyBytes;

    // Responds to a GET with a body that no socket buffers, and keeps all other requests unanswered.
    void SetUp() override {
        HttpServerTest::SetUp();
        options_.handler = [this](const ExchangePtr& exchange) {
            if (exchange->request.method == "GET") return exchange->fail(200, std::string(32U << 20U, 'x'));
            const std::lock_guard lock(mutex_);
            held_.push_back(exchange);
        };
        options_.agent.memory_exhausted = [this] { return exhausted_.load(); };
        start({.request_bodies_bytes_max = 2 * kBytes, .response_bodies_bytes_max = 2 * kBytes});
    }
    void TearDown() override {
        while (answer_oldest()) continue;
        senders_.clear();
        server_->stop();
    }

    void put(const std::string& rest) {
        auto& wire = wires_.emplace_back(server_->port());
        senders_.emplace_back([&wire, rest] { wire.send("PUT / HTTP/1.1\r\n" + rest); });
    }
    void put(size_t bytes) {
        put(fmt::format("Content-Length: {}\r\n\r\n{}", bytes, std::string(bytes, 'x')));
    }
    bool holds(const std::vector<size_t>& sizes) {
        return test_support::eventually([&] {
            const std::lock_guard lock(mutex_);
            return std::ranges::equal(held_, sizes, {},
                                      [](const auto& one) { return one->request.body.size(); });
        });
    }
    bool answer_oldest() {
        const std::lock_guard lock(mutex_);
        if (held_.empty()) return false;
        held_.front()->fail(200, "done");
        held_.pop_front();
        return true;
    }
    // Returns true if the next large body would have to wait, even if its size were 0.
    bool has_queue() {
        ByteSemaphore::Permit permit;
        auto& bodies = const_cast<Services&>(server_->services()).request_bodies;
        return bodies.acquire(permit, 0) == ByteSemaphore::Outcome::Refused;
    }

    std::atomic<bool> exhausted_ = false;
    std::mutex mutex_;
    std::deque<ExchangePtr> held_;
    std::deque<testing::Wire> wires_;
    std::vector<std::jthread> senders_;
};

TEST_F(LargeBodies, RequestsWaitUntilAnEarlierOneIsAnswered) {
    put(kBytes);
    put(kBytes);
    ASSERT_TRUE(holds({kBytes, kBytes}));
    put(fmt::format("Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{}\r\n0\r\n\r\n", kBytes + 1,
                    std::string(kBytes + 1, 'x')));
    ASSERT_TRUE(test_support::eventually([&] { return has_queue(); }));
    put(100);
    ASSERT_TRUE(holds({kBytes, kBytes, 100}));
    answer_oldest();
    EXPECT_TRUE(holds({kBytes, 100, kBytes + 1}));
}

TEST_F(LargeBodies, AnAbandonedUploadGivesUpItsTurn) {
    put(kBytes);
    ASSERT_TRUE(holds({kBytes}));
    for (int i = 0; i < 2; ++i)
        put(fmt::format("Content-Length: {}\r\n\r\n{}", kBytes, std::string(kBytes - 1, 'x')));
    ASSERT_TRUE(test_support::eventually([&] { return has_queue(); }));
    senders_.clear();
    put(kBytes);
    wires_[1].close();
    wires_[2].close();
    EXPECT_TRUE(holds({kBytes, kBytes}));
}

TEST_F(LargeBodies, ResponsesAreRefusedOnlyIfOthersWaitAndMemoryIsExhausted) {
    const auto status = [&] {
        auto& wire = wires_.emplace_back(server_->port());
        wire.send("GET / HTTP/1.1\r\n\r\n");
        return wire.receive("\r\n").substr(9, 3);
    };
    exhausted_ = true;
    EXPECT_EQ(status(), "200");
    EXPECT_EQ(status(), "200");
    EXPECT_EQ(status(), "429");
    exhausted_ = false;
    EXPECT_EQ(status(), "200");
}

}  // namespace
}  // namespace drover::api
