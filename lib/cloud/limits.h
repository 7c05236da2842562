// SPDX-License-Identifier: Apache-2.0
// Size, count and time limits of cloud API calls.
#pragma once
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace drover::cloud {

inline constexpr uint64_t kResponseBytesMax = 32u << 20;
inline constexpr uint64_t kCredentialsBytesMax = 1u << 20;  // one file or metadata response
inline constexpr size_t kErrorBytesMax = 500;               // the part of a response that an error quotes
inline constexpr int kDocumentDepthMax = 64;
inline constexpr size_t kArrayNameBytesMax = 256;  // a JSON array's name is copied to each item
inline constexpr size_t kQueryBytesMax = 16u << 10;
inline constexpr int kPagesMax = 1000;
inline constexpr int kRedirectsMax = 5;
inline constexpr int kProfileChainMax = 8;            // AWS profiles linked by source_profile
inline constexpr size_t kProfileParentBytesMax = 64;  // a setting's name is copied to each nested setting
inline constexpr int64_t kSessionNs = 2 * kMinute;
// Short, because outside a cloud the metadata address usually drops packets.
inline constexpr int64_t kMetadataNs = 5 * kSecond;

}  // namespace drover::cloud
