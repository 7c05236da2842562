// SPDX-License-Identifier: Apache-2.0
// What plugins print, read and checked. Keys match without regard to case, as Go's decoder has it; unknown
// ones are ignored. Of the output an error repeats nothing but the plugin's own "error".
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::oneshot {

using StringMap = std::map<std::string, std::string>;

struct CreatedVolume {
    std::string path;
    int64_t bytes = 0;
};

// `type`: what the answer must give as its own; empty: it need not say any.
Result<std::string> read_version(std::string_view output, std::string_view type);
Result<StringMap> read_secret(std::string_view output);
Result<CreatedVolume> read_made_volume(std::string_view output);
// The "error" of an answer, cut to a length that fits into an event; empty when there is none.
std::string read_complaint(std::string_view output);

}  // namespace drover::oneshot
