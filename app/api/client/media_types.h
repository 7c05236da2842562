// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string_view>

namespace drover::api {

// The CLI asks for long lists in this encoding. Agents before 0.5.0 reply with JSON.
inline constexpr std::string_view kProtobufMediaType = "application/x-protobuf";

}  // namespace drover::api
