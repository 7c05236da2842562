// SPDX-License-Identifier: Apache-2.0
// The text form of a join token: `drover1.ROLE.FINGERPRINT.SECRET`.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::tls {

inline constexpr std::string_view kServerRole = "server", kClientRole = "client";
inline constexpr std::string_view kRegionRole = "region";  // of a token for `cluster federate`

struct JoinToken {
    std::string role;            // lets a machine prepare itself; servers use the role that they stored
    std::string ca_fingerprint;  // see fingerprint() in authority.h
    std::string secret;          // a UUID
};

std::string format_join_token(const JoinToken& token);
// Ignores surrounding whitespace. Errors never quote the text, which is secret.
Result<JoinToken> parse_join_token(std::string_view text);

}  // namespace drover::tls
