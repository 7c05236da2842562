// SPDX-License-Identifier: Apache-2.0
// Encodes pagination tokens for an HTTP header. Tokens contain user-chosen IDs, so those with characters that
// are unsafe in a header are hex-encoded. Other tokens keep Nomad's format.
#pragma once
#include <string>
#include <string_view>

namespace drover::api {

std::string encode_page_token(std::string_view token);
// Reverses encode_page_token(). If `text` is not an encoded token, returns it unchanged.
std::string decode_page_token(std::string_view text);

}  // namespace drover::api
