// SPDX-License-Identifier: Apache-2.0
#include "tls/join_token.h"

#include "base/strings.h"
#include "base/uuid.h"

namespace drover::tls {
namespace {

constexpr std::string_view kJoinTokenPrefix = "drover1";
constexpr size_t kJoinTokenBytesMax = 256;
constexpr size_t kFingerprintDigits = 64;

}  // namespace

std::string format_join_token(const JoinToken& token) {
    return fmt::format("{}.{}.{}.{}", kJoinTokenPrefix, token.role, token.ca_fingerprint, token.secret);
}

Result<JoinToken> parse_join_token(std::string_view text) {
    if (text.starts_with("\xEF\xBB\xBF")) text.remove_prefix(3);  // an editor's byte order mark
    const auto parts = split(trim(text).substr(0, kJoinTokenBytesMax), '.');
    if (parts.empty() || parts[0] != kJoinTokenPrefix)
        return make_error(Code::InvalidArgument,
                          "not a join token: expected one that begins with \"{}.\", as printed by `drover "
                          "cluster token create`",
                          kJoinTokenPrefix);
    if (parts.size() != 4 ||
        (parts[1] != kServerRole && parts[1] != kClientRole && parts[1] != kRegionRole) ||
        parts[2].size() != kFingerprintDigits ||
        parts[2].find_first_not_of("0123456789abcdef") != std::string::npos || !is_uuid(parts[3]))
        return Error(Code::InvalidArgument, "the join token is incomplete or damaged: copy it again");
    return JoinToken{parts[1], parts[2], parts[3]};
}

}  // namespace drover::tls
