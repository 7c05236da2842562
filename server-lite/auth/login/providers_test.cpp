// SPDX-License-Identifier: Apache-2.0
// Tests the document cache during a provider's outage, and that retries give way to waiting logins.
#include "server-lite/auth/login/providers.h"

#include <gtest/gtest.h>

#include <future>

#include "http/testing/server.h"

namespace drover::server {
namespace {

// The real runtime, with a monotonic clock that only the test advances.
class SteppedRuntime : public Runtime {
 public:
    int64_t unix_now() override { return system_runtime().unix_now(); }
    int64_t mono_now() override { return now; }
    int64_t running_now() override { return now; }
    uint64_t random() override { return system_runtime().random(); }
    std::string new_uuid() override { return system_runtime().new_uuid(); }
    std::unique_ptr<TimerQueue> timers() override { return system_runtime().timers(); }
    std::unique_ptr<WorkPool> pool(unsigned threads) override { return system_runtime().pool(threads); }
    unsigned cores() override { return 1; }

    std::atomic<int64_t> now = system_runtime().mono_now() + kHour;  // ahead, so that no deadline passes
};

class ProviderCalls : public ::testing::Test {
 protected:
    // Returns the document, or the error message.
    std::string read() {
        const auto result = std::make_shared<std::promise<std::string>>();
        providers_.read(server_.url(), "", {.fresh_ns = kMinute, .outage_ns = kHour},
                        [result](const Result<std::string>& text) {
                            result->set_value(text ? *text : text.error().message());
                        });
        return result->get_future().get();
    }
    void respond(std::string status, std::string body, std::string headers = "") {
        const std::lock_guard lock(mutex_);
        response_ = {std::move(body), std::move(status), std::move(headers)};
    }

    std::mutex mutex_;
    std::array<std::string, 3> response_;
    std::atomic<int> requests_ = 0;
    http::testing::Server server_{[this](http::testing::Peer& peer) {
        peer.read_request();
        ++requests_;
        const std::lock_guard lock(mutex_);
        peer.answer(response_[0], response_[1], "Connection: close\r\n" + response_[2]);
    }};
    SteppedRuntime runtime_;
    IdentityProviders providers_{runtime_};
};

TEST_F(ProviderCalls, ACachedDocumentBridgesALimitedOutage) {
    respond("200 OK", "{}");
    EXPECT_EQ(read(), "{}");
    respond("200 OK", "<html>maintenance</html>");
    runtime_.now += 2 * kMinute;
    EXPECT_EQ(read(), "{}");
    runtime_.now += 10 * kSecond;
    EXPECT_EQ(read(), "{}");
    EXPECT_EQ(requests_, 2);

    respond("503 Unavailable", R"({"error": "upgrading"})", "Retry-After: 600\r\n");
    runtime_.now += kMinute;
    EXPECT_EQ(read(), "{}");
    runtime_.now += kHour;
    for (int i = 0; i < 3; ++i) EXPECT_NE(read().find("503: upgrading"), std::string::npos);
    EXPECT_EQ(requests_, 4);

    respond("200 OK", "{ }");
    runtime_.now += kSecond;
    EXPECT_EQ(read(), "{ }");
}

TEST_F(ProviderCalls, AWithdrawnDocumentIsNotAnOutage) {
    respond("200 OK", "{}");
    EXPECT_EQ(read(), "{}");
    respond("404 Not Found", "");
    runtime_.now += 2 * kMinute;
    EXPECT_NE(read().find("404"), std::string::npos);
}

TEST_F(ProviderCalls, RetriesGiveWayToWaitingLogins) {
    respond("503 Unavailable", "");
    std::promise<void> queued, finished;
    const auto wait_for = [](std::shared_future<void> event) { return [event](int64_t) { event.wait(); }; };
    EXPECT_TRUE(providers_.post([&, start = wait_for(queued.get_future())](int64_t deadline) {
        start(deadline);
        EXPECT_FALSE(providers_.call([&] { return http::Request{.url = server_.url()}; }, "", deadline));
        finished.set_value();
    }));
    const auto end = finished.get_future().share();
    for (int i = 0; i < 10; ++i) EXPECT_TRUE(providers_.post(wait_for(end)));
    queued.set_value();
    end.wait();
    providers_.stop();
    EXPECT_EQ(requests_, 1);
}

}  // namespace
}  // namespace drover::server
