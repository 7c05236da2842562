// SPDX-License-Identifier: Apache-2.0
#include "base/hidden_paths.h"

#include <limits.h>
#include <stdlib.h>

#include <set>

#include "base/files.h"
#include "base/strings.h"

namespace drover {
namespace {

constexpr char kHiddenPathsFile[] = ".hidden-paths";  // each path ends with a NUL byte
constexpr uint64_t kHiddenPathsBytesMax = 4 << 20;

// Returns the real path with a trailing '/', or "" if the path does not exist.
std::string resolved_prefix(const std::string& path) {
    char resolved[PATH_MAX];
    return ::realpath(path.c_str(), resolved) ? join_path(resolved, "") : "";
}

}  // namespace

Status write_hidden_paths(const std::string& task_state_dir, const std::vector<std::string>& paths) {
    // Skip the write if the list is unchanged, so that an agent can restart on a full disk.
    if (const auto stored = read_hidden_paths(task_state_dir); stored && *stored == paths) return {};
    std::string bytes;
    for (const std::string& path : paths) bytes += path + '\0';
    return write_file_durable(join_path(task_state_dir, kHiddenPathsFile), bytes);
}

Result<std::vector<std::string>> read_hidden_paths(const std::string& task_state_dir) {
    auto bytes = read_file(join_path(task_state_dir, kHiddenPathsFile), kHiddenPathsBytesMax);
    if (!bytes && bytes.error().code() != Code::NotFound) return std::move(bytes).error();
    auto paths = split(bytes.value_or(""), '\0');
    std::erase(paths, "");
    return paths;
}

std::vector<std::string> hidden_below(const std::string& source, const std::vector<std::string>& hidden) {
    const std::string root = resolved_prefix(source);
    if (root.empty()) return {};
    // The set sorts each directory directly before the paths inside it, so the second loop can skip those.
    std::set<std::string> exposed;
    for (const std::string& path : hidden) {
        if (path.ends_with(kResolvedDirectory) && !path.starts_with(root)) continue;
        if (const auto resolved = resolved_prefix(path); resolved.starts_with(root))
            exposed.insert(resolved.substr(root.size() - 1));
    }
    std::vector<std::string> suffixes;
    for (const std::string& suffix : exposed)
        if (suffixes.empty() || !suffix.starts_with(suffixes.back() + "/"))
            suffixes.push_back(suffix.substr(0, suffix.size() - 1));
    return suffixes;
}

}  // namespace drover
