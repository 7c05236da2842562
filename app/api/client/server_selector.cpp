// SPDX-License-Identifier: Apache-2.0
#include "api/client/server_selector.h"

#include <algorithm>

#include "api/client/request_failure.h"
#include "base/clock.h"
#include "base/json.h"

namespace drover::api {
namespace {

constexpr int64_t kProbeTimeoutNs = 3 * kSecond;

bool has_timed_out(const Error& error) {
    const auto* request = error.detail<NoResponse>();
    return request && (request->failure.timed_out || request->failure.cause == http::Cause::Timeout);
}

}  // namespace

// Servers report these with status 500, like most refusals, so only the reason tells them apart.
bool is_unavailable(const HttpReply& reply) {
    // An agent's own 502, which is plain text, is about an identity provider.
    if (reply.status == 502 || reply.status == 504) {
        const auto type = reply.headers.find("content-type");
        return type == reply.headers.end() || type->second != "text/plain; charset=utf-8";
    }
    if (reply.status != 500) return false;
    const auto reason = reply.reason();
    return reason == ErrorReason::NoLeader || reason == ErrorReason::LeaderUnreachable ||
           reason == ErrorReason::NoServerReachable || reason == ErrorReason::ShuttingDown;
}

int64_t ServerSelector::probe_timeout_ns() const {
    return std::min(kProbeTimeoutNs, transport_.options().connect_timeout_ms * kMillisecond);
}

// Any other status proves that the server is alive: older ones lack the route, and busy ones return 429.
Result<ServerContact> ServerSelector::probe(const std::string& origin, Delivery delivery) const {
    delivery.body_deadline = delivery.deadline = std::min(delivery.deadline, mono_now() + probe_timeout_ns());
    DROVER_TRY(const auto reply, transport_.send(origin, {"GET", "/v1/status/servers", {}, ""}, delivery));
    if (is_unavailable(reply)) return response_error(reply);
    const auto list = try_parse_json(reply.status == 200 ? reply.body : "{}");
    const ServerContact contact{mono_now(), int_at(list, "Time")};
    pool_.record_response(origin, contact, strings_at(list, "Servers"));
    return contact;
}

std::optional<ServerSelector::Server> ServerSelector::next(int64_t contact_age_ns, int64_t deadline) {
    for (const auto& origin : pool_.origins()) {
        if (std::ranges::count(tried_, origin) > 0 || mono_now() >= deadline) continue;
        tried_.push_back(origin);
        if (const auto known = pool_.last_contact(origin);
            known && mono_now() - known->received_at < contact_age_ns)
            return Server{origin, *known};
        const auto contact = probe(origin, {.deadline = deadline});
        if (contact) return Server{origin, *contact};
        pool_.record_failure(origin);
        if (slow_.empty() && has_timed_out(contact.error())) slow_ = origin;
    }
    return std::nullopt;
}

bool ServerSelector::is_lost(const std::string& origin, http::Canceller& canceller) const {
    // An idle connection would count against the server's limit for this machine.
    const Delivery delivery{
        .deadline = http::kForever, .headers = {{"connection", "close"}}, .canceller = &canceller};
    if (probe(origin, delivery)) return false;
    return std::ranges::any_of(pool_.origins(), [&](const std::string& other) {
        return other != origin && probe(other, delivery).has_value();
    });
}

}  // namespace drover::api
