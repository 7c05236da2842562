// SPDX-License-Identifier: Apache-2.0
#include "cli/job/restart_pacer.h"

#include <thread>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/support.h"

namespace drover::cli {
namespace {

constexpr std::chrono::milliseconds kTurnPollInterval(250);

std::string turn_path(const std::string& alloc_id) {
    return fmt::format("/v1/allocation/{}/restart-turn", alloc_id);
}

}  // namespace

Result<cluster::RestartProgress> RestartPacer::progress(const std::string& alloc_id) {
    cluster::RestartProgress found;
    DROVER_CHECK(
        retry_while_unavailable([&] { return client_.get_message(turn_path(alloc_id), found, scope_); }));
    return found;
}

Result<std::string> RestartPacer::request_turn(const std::string& alloc_id) {
    DROVER_TRY(const auto reply,
               retry_while_unavailable([&] { return client_.put(turn_path(alloc_id), "", scope_); }));
    cluster::TakeTurnResponse turn;
    DROVER_CHECK(model::json::decode(reply.body, turn));
    return turn.reason();
}

Status RestartPacer::wait_for_turn(const std::string& alloc_id) {
    DROVER_TRY(const auto first, progress(alloc_id));
    const int64_t began = mono_now();
    for (std::string reported;; std::this_thread::sleep_for(kTurnPollInterval)) {
        DROVER_TRY(const auto reason, request_turn(alloc_id));
        if (reason.empty()) return {};
        const int64_t left = first.timeout() - (mono_now() - began);
        if (left <= 0)
            return make_error(Code::Aborted,
                              "it was not restarted because {}. To restart regardless, set -batch-size",
                              reason);
        if (std::exchange(reported, reason) != reason)
            report_(fmt::format("Waiting up to {} because {}. To restart regardless, set -batch-size",
                                format_duration(left / kSecond * kSecond), reason));
    }
}

Status RestartPacer::wait_until_healthy(const std::string& alloc_id) {
    for (const int64_t began = mono_now();; std::this_thread::sleep_for(kTurnPollInterval)) {
        DROVER_TRY(const auto now, progress(alloc_id));
        if (now.status() == "healthy") return {};
        if (now.status() == "unhealthy")
            return make_error(Code::Aborted, "it is unhealthy after its restart: {}", now.reason());
        if (mono_now() - began >= now.timeout())
            return make_error(Code::Aborted,
                              "it is not healthy after {} (healthy_deadline); see drover health",
                              format_duration(now.timeout()));
    }
}

}  // namespace drover::cli
