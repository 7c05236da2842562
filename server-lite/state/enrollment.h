// SPDX-License-Identifier: Apache-2.0
// The rules for enrolling a machine. The leader checks them first, so that refused requests stay out of the
// log, and the FSM checks them again, because requests can race.
#pragma once
#include "base/clock.h"
#include "base/hex.h"
#include "crypto/digest.h"
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr size_t kMachinesMax = 100'000;

// Checks the secret of a join token or machine. The time that comparing hashes takes reveals no secret.
bool has_secret(const auto& row, std::string_view secret) {
    return row.secret_hash() == crypto::sha256(secret);
}

inline Error join_token_refusal(std::string_view problem) {
    return make_error(Code::PermissionDenied,
                      "the join token {}: get a new one with `drover cluster token create`", problem);
}

inline Error unknown_join_token() {
    return join_token_refusal("is wrong, revoked or long expired");
}

inline std::string join_token_id(std::string_view secret) {
    constexpr size_t kIdBytes = 8;
    return hex(crypto::sha256(secret).substr(0, kIdBytes));
}

inline Status check_usable(const cluster::JoinToken& token, int64_t now) {
    if (now >= token.expiration_time())
        return join_token_refusal(fmt::format(
            "expired {} ago", format_duration((now - token.expiration_time()) / kSecond * kSecond)));
    if (token.max_uses() != 0 && token.uses() >= token.max_uses())
        return join_token_refusal(fmt::format("is used up (its limit is {})", token.max_uses()));
    return {};
}

// Whether `machine` has already joined with the same secret and token.
inline bool is_enrolled(const State& state, const cluster::Machine& machine) {
    const auto known = state.machines.get(machine.id());
    return known && known->secret_hash() == machine.secret_hash() && known->token_id() == machine.token_id();
}

inline Status may_enroll(const State& state, const cluster::Machine& machine, int64_t now) {
    const auto token = state.join_tokens.get(machine.token_id());
    if (!token) return unknown_join_token();
    DROVER_CHECK(check_usable(*token, now));
    if (const auto removed = state.removed_machines.get(machine.id());
        removed && removed->join_time() >= machine.join_time())
        return Error(Code::Unavailable, "the machine was removed in the meantime: try again");
    const auto known = state.machines.get(machine.id());
    const auto node = state.node(machine.id());
    if ((known && known->secret_hash() != machine.secret_hash()) ||
        (node && !has_secret(machine, node->secret_id())))
        return make_error(Code::PermissionDenied,
                          "node ID {} belongs to another machine: join with an empty data directory",
                          machine.id());
    if (!known && state.machines.size() >= kMachinesMax)
        return make_error(Code::FailedPrecondition,
                          "the limit of {} machines is reached: use `drover cluster machine remove`",
                          kMachinesMax);
    return {};
}

}  // namespace drover::server
