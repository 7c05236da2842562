// SPDX-License-Identifier: Apache-2.0
// Reads sysfs files for device plugins. A missing or malformed file yields an empty value, never an error.
#pragma once
#include <map>
#include <optional>
#include <string>

#include "base/files.h"
#include "base/strings.h"

namespace drover::devices::sysfs {

inline std::string text(const std::string& path) {
    return valid_utf8(std::string(trim(read_file(path, 1 << 16).value_or(""))));
}

inline std::optional<int64_t> number(const std::string& path) {
    return parse_int(text(path));
}

inline std::vector<std::string> names(const std::string& dir) {
    return list_dir(dir).value_or(std::vector<std::string>());
}

// Parses a file with lines of the form "key value", "key=value" or "key: value".
inline std::map<std::string, std::string> pairs(const std::string& path, char between) {
    std::map<std::string, std::string> out;
    for (const auto& line : split(text(path), '\n'))
        if (const size_t at = line.find(between); at != std::string::npos)
            out[line.substr(0, at)] = trim(std::string_view(line).substr(at + 1));
    return out;
}

}  // namespace drover::devices::sysfs
