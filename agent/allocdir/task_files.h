// SPDX-License-Identifier: Apache-2.0
// Files that the agent writes for a task, at paths that its job chooses. Blocking.
#pragma once
#include <optional>
#include <string>
#include <string_view>

#include "base/directory.h"

namespace drover::agent {

// Converts a job's destination ("local/", "../alloc/data", "/etc/app") to a path in the allocation directory.
// PermissionDenied if it leaves that directory or names a task's private/.
Result<std::string> path_in_alloc(const std::string& task, const std::string& destination);

// A path, and the directory that symlinks in it must not escape.
struct ConfinedPath {
    Directory root;
    std::string path;
};

// Confines a result of path_in_alloc() to its top-level directory (a task's, or alloc/), excluding private/.
// With `create`, creates that directory if it is missing.
Result<ConfinedPath> confine(const std::string& alloc_dir, const std::string& path, bool create = false);

// Returns the owner for a task's files, or nullopt if only the task's image or driver knows the user's ID.
std::optional<Owner> task_file_owner(const std::string& alloc_dir, const std::string& task);

// Replaces a file atomically. Missing parent directories are created with `directory_owner` as their owner.
// Returns false if the file already contained `text`.
Result<bool> update_file(const ConfinedPath& file, std::string_view text, const Permissions& permissions,
                         std::optional<Owner> directory_owner);

// Writes a file that only the task's user can read. If that user's UID is unknown, the file is
// world-readable, like the secrets/ directory.
Status write_secret(const std::string& alloc_dir, const std::string& task, const std::string& destination,
                    std::string_view text);

}  // namespace drover::agent
