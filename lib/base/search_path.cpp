// SPDX-License-Identifier: Apache-2.0
#include "base/search_path.h"

#include <unistd.h>

#include <cstdlib>

#include "base/files.h"
#include "base/strings.h"

namespace drover {

std::string search_path() {
    const char* path = std::getenv("PATH");
    return path && *path ? path : kDefaultPath;
}

std::optional<std::string> find_program(std::string_view name, const std::string& folders) {
    for (const std::string& folder : split(folders, ':'))
        if (auto file = join_path(folder, name); folder.starts_with('/') && ::access(file.c_str(), X_OK) == 0)
            return file;
    return std::nullopt;
}

}  // namespace drover
