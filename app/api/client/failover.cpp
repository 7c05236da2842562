// SPDX-License-Identifier: Apache-2.0
#include "api/client/failover.h"

#include "api/client/request_failure.h"
#include "api/client/silence_watchdog.h"
#include "base/clock.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "ports/request_id.h"

namespace drover::api {
namespace {

// A write needs recent proof that its server is alive, and has not been replaced by an older version.
constexpr int64_t kContactAgeForWritesNs = kSecond;
constexpr int64_t kContactAgeForReadsNs = kMinute;
// Older leaders do not check a request's age, so stop well before they drop its ID.
constexpr int64_t kRepeatWindowNs = 30 * kSecond;
// A write that cannot be repeated has more to lose if its server is only slow.
constexpr int kFailedProbesForUnrepeatable = 3;

bool is_inconclusive(const Result<HttpReply>& result) {
    if (result) return is_unavailable(*result);
    const auto* request = result.error().detail<NoResponse>();
    return request && may_have_arrived(request->failure.cause);
}

bool is_server_failure(const Result<HttpReply>& result) {
    return result ? is_unavailable(*result) : result.error().detail<NoResponse>() != nullptr;
}

}  // namespace

FailoverRequest::FailoverRequest(const AgentTransport& transport, const std::string& first,
                                 const Client::RawRequest& request, Delivery delivery)
    : transport_(transport),
      request_(request),
      delivery_(std::move(delivery)),
      kind_(classify_request(request.method, request.target)),
      deadline_(mono_now() + transport.options().read_timeout_ms * kMillisecond),
      address_(first) {
    if (delivery_.on_data)
        delivery_.on_data = [this, next = std::move(delivery_.on_data)](std::string_view data) {
            has_streamed_ = true;
            return next(data);
        };
}

Result<HttpReply> FailoverRequest::run() {
    const auto& pool = transport_.options().servers;
    return with_outcome(pool && !is_agent_request(request_.target) ? run_with_pool(*pool) : send());
}

Result<HttpReply> FailoverRequest::run_with_pool(ServerPool& pool) {
    ServerSelector selector(transport_, pool);
    const int64_t contact_age = kind_ == RequestKind::Read ? kContactAgeForReadsNs : kContactAgeForWritesNs;
    std::optional<Result<HttpReply>> result;
    while (const auto server = selector.next(contact_age, deadline_)) {
        if (may_be_applied_) {
            if (mono_now() - first_sent_at_ > kRepeatWindowNs) break;
            if (server->contact.server_time == 0) continue;  // it would ignore the request ID
        }
        result = attempt_at(*server, selector, pool.origins().size() > 1);
        if (is_server_failure(*result)) pool.record_failure(server->origin);
        if (!may_continue(*result)) break;
    }
    if (result) return std::move(*result);

    // No server has responded to a probe. Use the full timeouts, which also yields the error to report.
    address_ = selector.last_resort(address_);
    auto reply = send();
    auto others = pool.origins();
    std::erase(others, address_);
    if (reply || others.empty()) return reply;
    auto text = fmt::format("{}\nThe other servers did not respond either: {}", reply.error().message(),
                            join(others, ", "));
    return std::move(reply).error().with_message(std::move(text));
}

Result<HttpReply> FailoverRequest::attempt_at(const ServerSelector::Server& server, ServerSelector& selector,
                                              bool watch) {
    address_ = server.origin;
    const bool is_first = !may_be_applied_;
    if (is_first) assign_request_id(server.contact);
    const auto send_watched = [&]() -> Result<HttpReply> {
        if (!watch) return send();
        const bool is_repeatable = kind_ == RequestKind::Read || !delivery_.headers.empty();
        const int needed = is_repeatable ? 1 : kFailedProbesForUnrepeatable;
        SilenceWatchdog watchdog(selector.probe_timeout_ns(),
                                 [&, failed = 0](http::Canceller& probes) mutable {
                                     failed = selector.is_lost(server.origin, probes) ? failed + 1 : 0;
                                     return failed >= needed;
                                 });
        auto reply = send(&watchdog.canceller(), [&] { watchdog.record_progress(); });
        if (reply || !watchdog.canceller().cancelled()) return reply;
        const http::Failure lost{.cause = http::Cause::Disconnected,
                                 .detail = "the server stopped responding"};
        return request_error(http::to_error(lost), address_, request_);
    };
    auto reply = send_watched();
    // The upload was slow, or this server's clock is behind the leader's. Nothing has been applied.
    if (is_first && reply && reply->status >= 400 && reply->reason() == ErrorReason::RequestExpired) {
        delivery_.headers.clear();
        return send_watched();
    }
    return reply;
}

Result<HttpReply> FailoverRequest::send(http::Canceller* canceller, std::function<void()> on_progress) {
    // A blocking query begins its wait again. A write keeps its deadline, on which lock holders rely.
    delivery_.deadline = kind_ == RequestKind::Read
                             ? mono_now() + transport_.options().read_timeout_ms * kMillisecond
                             : deadline_;
    delivery_.canceller = canceller;
    delivery_.on_progress = std::move(on_progress);
    auto reply = transport_.send(address_, request_, delivery_);
    may_be_applied_ |= kind_ != RequestKind::Read && is_inconclusive(reply);
    return reply;
}

void FailoverRequest::assign_request_id(const ServerContact& contact) {
    delivery_.headers.clear();
    if (kind_ != RequestKind::Deduplicated || contact.server_time == 0) return;
    first_sent_at_ = mono_now();
    const int64_t server_now = contact.server_time + (first_sent_at_ - contact.received_at);
    delivery_.headers = {{std::string(ports::kRequestIdHeader), new_uuid()},
                         {std::string(ports::kRequestTimeHeader), std::to_string(server_now)}};
}

bool FailoverRequest::may_continue(const Result<HttpReply>& result) const {
    return is_server_failure(result) && !has_streamed_ && (!may_be_applied_ || !delivery_.headers.empty());
}

Result<HttpReply> FailoverRequest::with_outcome(Result<HttpReply> result) const {
    if (!may_be_applied_) return result;
    if (!result) return with_unknown_outcome(std::move(result).error());
    // A conflict is decided in the log, after the check for a duplicate. Other refusals, such as 403 and 429,
    // can precede that check, and say nothing about the earlier attempt.
    result->outcome_unknown = result->status >= 300 && result->status != 409;
    return result;
}

}  // namespace drover::api
