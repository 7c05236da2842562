// SPDX-License-Identifier: Apache-2.0
// Merges the output of several tasks into one stream, so that no line mixes two of them.
#pragma once
#include <algorithm>
#include <string>
#include <string_view>

namespace drover::cli {

// Not thread-safe. A `source` is any address that identifies one task's log.
class LineMerger {
 public:
    // Returns the text to print, with `label` before each line. Ends another source's unfinished line first.
    std::string add(const void* source, std::string_view label, std::string_view text) {
        std::string out;
        if (!text.empty() && open_ != source) out = finish(open_);
        while (!text.empty()) {
            const auto line = text.substr(0, std::min(text.find('\n'), text.size() - 1) + 1);
            if (open_ == nullptr) out += label;
            out += line;
            open_ = line.ends_with('\n') ? nullptr : source;
            text.remove_prefix(line.size());
        }
        return out;
    }

    // Returns a newline if the source has left a line unfinished.
    std::string finish(const void* source) {
        if (open_ == nullptr || open_ != source) return "";
        open_ = nullptr;
        return "\n";
    }

 private:
    const void* open_ = nullptr;  // the source of the unfinished last line
};

}  // namespace drover::cli
