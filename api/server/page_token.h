// SPDX-License-Identifier: Apache-2.0
// Pagination tokens contain IDs that users choose, and travel in an HTTP header. A token that a header cannot
// carry intact is encoded; all others stay as Nomad has them.
#pragma once
#include <string>
#include <string_view>

namespace drover::api {

std::string encode_page_token(std::string_view token);
// Returns text that is not a valid encoding unchanged.
std::string decode_page_token(std::string_view text);

}  // namespace drover::api
