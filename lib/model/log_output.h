// SPDX-License-Identifier: Apache-2.0
// The path rules of `logs.output`, which servers check at submission and clients after interpolation.
#pragma once
#include <algorithm>
#include <optional>
#include <span>

#include "base/result.h"
#include "base/strings.h"

namespace drover::model {

struct OutputMount {
    std::string destination;
    bool writable = false;
};

struct OutputPlace {
    size_t mount = 0;  // an index into the mounts
    std::string path;  // relative to that mount
};

// Finds the mount that contains the file. Of nested mounts, the task sees the innermost.
inline Result<OutputPlace> place_log_output(const std::string& output, std::span<const OutputMount> mounts) {
    const auto components = [](const std::string& path) {
        auto parts = split(path, '/');
        std::erase_if(parts, [](const std::string& part) { return part.empty() || part == "."; });
        return parts;
    };
    const auto parts = components(output);
    if (!output.starts_with('/') || output.ends_with('/') || output.find('\0') != std::string::npos ||
        std::ranges::count(parts, "..") > 0)
        return Error(Code::InvalidArgument, "expected the absolute path of a file, without \"..\"");
    std::optional<size_t> found;
    size_t depth = 0;
    for (size_t i = 0; i < mounts.size(); ++i) {
        const auto prefix = components(mounts[i].destination);
        if (prefix.size() < depth || std::ranges::mismatch(prefix, parts).in1 != prefix.end()) continue;
        found = i;
        depth = prefix.size();
    }
    if (!found || !mounts[*found].writable || depth == parts.size())
        return Error(Code::InvalidArgument,
                     "expected a file below the destination of a writable volume_mount");
    return OutputPlace{*found, join({parts.begin() + static_cast<ptrdiff_t>(depth), parts.end()}, "/")};
}

}  // namespace drover::model
