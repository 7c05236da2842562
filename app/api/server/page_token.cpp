// SPDX-License-Identifier: Apache-2.0
#include "api/server/page_token.h"

#include <algorithm>
#include <charconv>

#include "base/hex.h"

namespace drover::api {
namespace {

constexpr std::string_view kHexTokenPrefix = "hex~";

}  // namespace

std::string encode_page_token(std::string_view token) {
    const bool printable = std::ranges::all_of(token, [](char c) { return c > ' ' && c <= '~'; });
    if (printable && !token.starts_with(kHexTokenPrefix)) return std::string(token);
    return std::string(kHexTokenPrefix) + hex(token);
}

std::string decode_page_token(std::string_view text) {
    if (!text.starts_with(kHexTokenPrefix)) return std::string(text);
    std::string token;
    for (auto rest = text.substr(kHexTokenPrefix.size()); !rest.empty(); rest.remove_prefix(2)) {
        unsigned char byte = 0;
        if (rest.size() < 2 || std::from_chars(rest.data(), rest.data() + 2, byte, 16).ptr != rest.data() + 2)
            return std::string(text);
        token.push_back(static_cast<char>(byte));
    }
    return token;
}

}  // namespace drover::api
