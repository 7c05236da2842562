// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/task_files.h"

#include "base/strings.h"

namespace drover::agent {
namespace {

// Looks up the task's secrets/ directory, which shows who the task's user is: AllocDir::build_task() makes
// that user its owner, or makes it world-readable if the UID is unknown. Unlike the job specification, the
// directory also shows how a task was started before an agent restart.
Result<Directory::Entry> find_secrets(const std::string& alloc_dir, const std::string& task) {
    DROVER_TRY(const auto alloc, Directory::open(alloc_dir));
    DROVER_TRY(const auto secrets, alloc.subdir(task + "/secrets"));
    return secrets.find("");
}

}  // namespace

Result<std::string> path_in_alloc(const std::string& task, const std::string& destination) {
    const Error outside = make_error(Code::PermissionDenied,
                                     "destination \"{}\" escapes the allocation directory", destination);
    if (destination.find('\0') != std::string::npos) return outside;
    std::vector<std::string> parts{task};
    for (const std::string& part : split(destination, '/')) {
        if (part.empty() || part == ".") continue;
        if (part != "..") {
            parts.push_back(part);
            continue;
        }
        if (parts.empty()) return outside;
        parts.pop_back();
    }
    if (parts.empty()) return outside;
    if (parts.size() > 1 && parts[0] != "alloc" && parts[1] == "private") {
        return make_error(Code::PermissionDenied,
                          "{:?} is in private/, which is reserved; use local/ or secrets/", destination);
    }
    return join(parts, "/");
}

Result<ConfinedPath> confine(const std::string& alloc_dir, const std::string& path, bool create) {
    DROVER_TRY(const auto alloc, Directory::open(alloc_dir));
    const auto first = path.substr(0, path.find('/'));
    DROVER_TRY(auto root, create ? alloc.ensure_dir(first, {0755}) : alloc.subdir(first));
    if (first != "alloc") root.exclude("private");
    return ConfinedPath{std::move(root), path.substr(first.size())};
}

std::optional<Owner> task_file_owner(const std::string& alloc_dir, const std::string& task) {
    const auto secrets = find_secrets(alloc_dir, task);
    if (!secrets || (secrets->mode & S_IROTH) != 0) return std::nullopt;
    return secrets->owner;
}

Result<bool> update_file(const ConfinedPath& file, std::string_view text, const Permissions& permissions,
                         std::optional<Owner> directory_owner) {
    const size_t begin = file.path.rfind('/', file.path.find_last_not_of('/')) + 1;
    const auto name = file.path.substr(begin);
    DROVER_TRY(const auto dir,
               file.root.ensure_dir(file.path.substr(0, begin), {0755, directory_owner}, Links::Inside));
    const auto old = dir.find(name);
    const auto old_text = old ? old->read(text.size()) : Result<std::string>(old.error());
    const bool changed = !old_text || *old_text != text;
    // Write a new file even if only the mode or owner differs. Changing those in place is unsafe, because the
    // existing file may be a hard link to another user's file.
    if (changed || (old->mode & 07777) != permissions.mode ||
        old->owner != permissions.owner.value_or(old->owner))
        DROVER_CHECK(dir.write(name, text, permissions));
    return changed;
}

Status write_secret(const std::string& alloc_dir, const std::string& task, const std::string& destination,
                    std::string_view text) {
    DROVER_TRY(const auto path, path_in_alloc(task, destination));
    DROVER_TRY(const auto secrets, find_secrets(alloc_dir, task));
    const Permissions permissions{0600 | (secrets.mode & 0044), secrets.owner};
    if (path.find('/') == path.npos) {  // directly in the allocation directory
        DROVER_TRY(const auto alloc, Directory::open(alloc_dir));
        return alloc.write(path, text, permissions);
    }
    DROVER_TRY(const auto file, confine(alloc_dir, path, /*create=*/true));
    DROVER_CHECK(update_file(file, text, permissions, task_file_owner(alloc_dir, task)));
    return {};
}

}  // namespace drover::agent
