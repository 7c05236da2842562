// SPDX-License-Identifier: Apache-2.0
#include "http/retry.h"

#include <algorithm>
#include <ctime>
#include <random>
#include <thread>

#include "base/backoff.h"
#include "base/strings.h"
#include "http/service_error.h"

namespace drover::http {
namespace {

constexpr int64_t kCancellationPollNs = 20 * kMillisecond;
constexpr int64_t kRetryAfterSecondsMax = int64_t{365} * 24 * 3600;  // prevents an overflow

// Parses "Sun, 06 Nov 1994 08:49:37 GMT" into Unix seconds.
std::optional<int64_t> parse_http_date(std::string_view text) {
    const std::string terminated(text);
    std::tm time{};
    const char* end = ::strptime(terminated.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &time);
    if (end == nullptr || *end != '\0') return std::nullopt;
    return ::timegm(&time);
}

}  // namespace

std::optional<int64_t> retry_after(const Headers& headers, int64_t unix_now_ns) {
    const std::string_view text = trim(find_header(headers, "retry-after"));
    if (const auto seconds = parse_uint(text))
        return static_cast<int64_t>(std::min<uint64_t>(*seconds, kRetryAfterSecondsMax)) * kSecond;
    const auto until = parse_http_date(text);
    if (!until) return std::nullopt;
    // The service's clock may differ from ours.
    const int64_t now = parse_http_date(find_header(headers, "date")).value_or(unix_now_ns / kSecond);
    return std::clamp<int64_t>(*until - now, 0, kRetryAfterSecondsMax) * kSecond;
}

Retrier::Retrier(RetryPolicy policy, const Canceller* canceller)
    : policy_(std::move(policy)), canceller_(canceller) {}

Status Retrier::wait(Error error, const Headers& headers) {
    const auto cancelled = [&] { return canceller_ != nullptr && canceller_->cancelled(); };
    if (cancelled()) return make_error(Code::Cancelled, "cancelled");
    if (error.retry() == Retry::No) return error;
    const auto give_up = [&](const std::string& why) {
        return Error(error).with_message(fmt::format("{} ({})", error.message(), why));
    };
    const int64_t requested = retry_after(headers, unix_now()).value_or(0);
    const int64_t backoff = backoff_delay(policy_.first_delay_ns, policy_.delay_max_ns, failures_);
    const int64_t delay = std::max(requested, with_jitter(backoff, std::random_device()(), Jitter::Half));
    const int64_t until = mono_now() + delay;
    if (requested > policy_.retry_after_max_ns || (requested > 0 && until >= policy_.deadline))
        return give_up("the service requested a retry after " + format_duration(requested));
    if (++failures_ >= policy_.attempts_max || until >= policy_.deadline)
        return failures_ > 1 ? give_up(fmt::format("after {} attempts", failures_)) : error;
    if (policy_.on_retry) policy_.on_retry(error, delay);
    for (int64_t left = until - mono_now(); left > 0; left = until - mono_now()) {
        if (cancelled()) return make_error(Code::Cancelled, "cancelled");
        std::this_thread::sleep_for(std::chrono::nanoseconds(std::min(left, kCancellationPollNs)));
    }
    return {};
}

Result<Response> call_service(const Client& client, const Request& request, const ServiceCall& call) {
    for (Retrier retrier(call.retry, request.canceller);;) {
        const int64_t timeout = std::clamp<int64_t>(call.retry.deadline - mono_now(), 1, call.timeout_ns);
        auto response = client.call(request, timeout, call.body_bytes_max);
        if (!response) {
            DROVER_CHECK(retrier.wait(std::move(response).error()));
            continue;
        }
        if (response->status < 400) return response;
        Error error = service_error(request, *response);
        if (error.retry() == Retry::No) return response;
        DROVER_CHECK(retrier.wait(std::move(error), response->headers));
    }
}

}  // namespace drover::http
