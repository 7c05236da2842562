// SPDX-License-Identifier: Apache-2.0
#include "http/retry.h"

#include <gtest/gtest.h>

#include "http/service_error.h"
#include "http/testing/server.h"

namespace drover::http {
namespace {

ServiceCall quick_call() {
    return {.retry = {.first_delay_ns = kMillisecond}};
}

// Sends `responses` in turn, and then the last one for ever. An empty response closes the connection.
class ScriptedService {
 public:
    explicit ScriptedService(std::vector<std::string> responses) : responses_(std::move(responses)) {}

    Result<Response> call(const ServiceCall& options = quick_call(), Canceller* canceller = nullptr) const {
        return call_service(Client(), {.url = server_.url(), .canceller = canceller}, options);
    }
    size_t requests() const { return requests_; }

 private:
    std::vector<std::string> responses_;
    std::atomic<size_t> requests_ = 0;
    testing::Server server_{[this](testing::Peer& peer) {
        peer.read_request();
        peer.write(responses_[std::min(requests_++, responses_.size() - 1)]);
    }};
};

std::string raw_response(int status, std::string_view body = "", std::string_view headers = "") {
    return fmt::format("HTTP/1.1 {} X\r\nConnection: close\r\nContent-Length: {}\r\n{}\r\n{}", status,
                       body.size(), headers, body);
}

TEST(RetryTest, RetriesTransientFailures) {
    const std::string complete = raw_response(200, "complete");
    const ScriptedService service({raw_response(503), raw_response(429), "",
                                   complete.substr(0, complete.size() - 3),
                                   raw_response(400, "<Error><Code>Throttling</Code></Error>"), complete});
    EXPECT_EQ(service.call().value_or(Response()).body, "complete");
    EXPECT_EQ(service.requests(), 6U);
}

TEST(RetryTest, ReturnsPermanentFailuresAtOnce) {
    for (const int status : {400, 401, 403, 404, 501}) {
        const ScriptedService service({raw_response(status)});
        EXPECT_EQ(service.call().value_or(Response()).status, status);
        EXPECT_EQ(service.requests(), 1U);
    }
}

TEST(RetryTest, GivesUpWithTheLastError) {
    const ScriptedService service({raw_response(503, R"({"errors": ["Vault is sealed"]})")});
    const auto response = service.call();
    ASSERT_FALSE(response);
    EXPECT_EQ(response.error().message(), "bad response code: 503: Vault is sealed (after 6 attempts)");
    EXPECT_EQ(response.error().retry(), Retry::Yes);
}

TEST(RetryTest, WaitsAsLongAsTheServiceAsksUntilCancelled) {
    const ScriptedService service({raw_response(429, "", "Retry-After: 50\r\n")});
    Canceller canceller;
    ServiceCall options = quick_call();
    int64_t delay = 0;
    options.retry.on_retry = [&](const Error& /*cause*/, int64_t delay_ns) {
        delay = delay_ns;
        canceller.cancel();
    };
    const auto response = service.call(options, &canceller);
    ASSERT_FALSE(response);
    EXPECT_EQ(response.error().code(), Code::Cancelled);
    EXPECT_EQ(delay, 50 * kSecond);
}

TEST(RetryTest, FailsAtOnceIfTheServiceAsksForTooLong) {
    const ScriptedService service({raw_response(429, "", "Retry-After: 3600\r\n")});
    const auto response = service.call();
    ASSERT_FALSE(response);
    EXPECT_EQ(response.error().message(),
              "bad response code: 429 (the service requested a retry after 1h0m0s)");
    EXPECT_EQ(service.requests(), 1U);
}

TEST(RetryTest, ProgressRestoresTheAttempts) {
    Retrier retrier({.attempts_max = 2, .first_delay_ns = 1}, nullptr);
    const Error error(Code::Unavailable, "EOF", Retry::Yes);
    EXPECT_TRUE(retrier.wait(error));
    retrier.reset();
    EXPECT_TRUE(retrier.wait(error));
    EXPECT_FALSE(retrier.wait(error));
}

TEST(RetryTest, ParsesRetryAfter) {
    const std::string date = "Sun, 06 Nov 1994 08:49:37 GMT";
    EXPECT_EQ(retry_after({{"retry-after", date}}, 784111770 * kSecond), 7 * kSecond);
    EXPECT_EQ(retry_after({{"retry-after", date}, {"date", "Sun, 06 Nov 1994 08:49:30 GMT"}}, 0),
              7 * kSecond);
    EXPECT_EQ(retry_after({{"retry-after", date}}, unix_now()), 0);
    EXPECT_GT(retry_after({{"retry-after", "18446744073709551615"}}, 0), kHour);
    EXPECT_EQ(retry_after({{"retry-after", "-1"}}, 0), std::nullopt);
    EXPECT_EQ(retry_after({}, 0), std::nullopt);
}

TEST(ServiceErrorTest, QuotesEachFormat) {
    const std::vector<std::pair<std::string, std::string>> cases{
        {"<Error><Code>AccessDenied</Code><Message>no &quot;kms&quot;</Message></Error>",
         ": AccessDenied: no \"kms\""},
        {R"({"error": "invalid_client", "error_description": "unknown"})", ": invalid_client: unknown"},
        {R"({"error": {"code": "AuthorizationFailed", "message": "no"}})", ": AuthorizationFailed: no"},
        {R"({"error": {"code": 403, "message": "no", "errors": [{"reason": "forbidden"}]}})",
         ": forbidden: no"},
        {R"({"errors": [{"code": "DENIED", "message": "a\u001bb"}]})", ": DENIED: a\\u001bb"},
        {"<html><body>Forbidden</body></html>", ""},
        {"{broken", ""}};
    for (const auto& [body, quoted] : cases) {
        const Error error = service_error({}, {.status = 403, .body = body});
        EXPECT_EQ(error.message(), "bad response code: 403" + quoted);
        EXPECT_EQ(error.code(), Code::PermissionDenied);
    }
}

TEST(ServiceErrorTest, RemovesTheCredentialsOfTheRequest) {
    const Request request{.url = "https://a.test/?X-Amz-Signature=signature1&prefix=reports",
                          .headers = {{"Authorization", "Bearer bearer1"},
                                      {"Content-Type", "application/x-www-form-urlencoded"}},
                          .body = "client_secret=pass%2Fword"};
    const Response response{.status = 400,
                            .headers = {{"content-type", "text/plain"}},
                            .body = "signature1 bearer1 pass/word pass%2Fword reports"};
    EXPECT_EQ(service_error(request, response).message(),
              "bad response code: 400: [redacted] [redacted] [redacted] [redacted] reports");
}

TEST(RedirectTest, SendsNoFormToAnotherOrigin) {
    const testing::Server other([](testing::Peer& peer) { peer.answer(peer.read_request()); });
    const testing::Server first([&](testing::Peer& peer) {
        peer.read_request();
        peer.write(raw_response(307, "", "Location: " + other.url() + "\r\n"));
    });
    EXPECT_FALSE(Client().call({.method = "POST",
                                .url = first.url(),
                                .headers = {{"Content-Type", "application/x-www-form-urlencoded"}},
                                .body = "client_secret=1",
                                .redirects_max = 1},
                               kMinute));
    EXPECT_EQ(other.connections(), 0);
}

}  // namespace
}  // namespace drover::http
