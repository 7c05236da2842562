// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/alloc_paths.h"

#include "base/strings.h"
#include "drivers/common/alloc_files.h"
#include "drivers/common/command_path.h"

namespace drover::drivers {

bool is_missing(const std::string& path) {
    const auto found = find_resolved(path);
    return !found && found.error().code() == Code::NotFound;
}

bool is_inside(const std::string& path, const std::string& dir) {
    return path == dir || starts_with(path, dir == "/" ? dir : dir + "/");
}

Result<std::string> path_in_alloc(const sdk::TaskConfig& task, const std::string& path,
                                  std::string_view field) {
    DROVER_TRY(std::string alloc, real_path(task.alloc_dir));
    DROVER_TRY(std::string at, real_path(task.task_dir()));
    auto escapes = [&] {
        return make_error(Code::InvalidArgument, "{}: \"{}\" leads out of the allocation's directory", field,
                          path);
    };
    bool missing = false;
    for (const std::string& word : split(path, '/')) {
        if (word.empty() || word == ".") continue;
        // What is missing is made by the daemon, as it is named: it has no ".." to go back by.
        if (word == ".." && missing) return escapes();
        std::string next = at + "/" + word;
        if (!missing) {
            auto real = real_path(next);
            if (real) next = *real;
            // A dangling symlink leads who knows where.
            else if (real.error().code() != Code::NotFound || !is_missing(next))
                return escapes();
            else
                missing = true;
        }
        if (!is_inside(next, alloc)) return escapes();
        at = next;
    }
    DROVER_CHECK(check_not_private(task, at, field));
    return at;
}

Result<Directory::Entry> find_archive(const sdk::TaskConfig& task, const std::string& name) {
    // In local/, as with Nomad, where artifacts go; or from the task's directory on, as volumes are named.
    auto path = path_in_alloc(task, "local/" + name, "load");
    if (!path || is_missing(*path)) path = path_in_alloc(task, name, "load");
    if (!path) return std::move(path).error();
    if (is_missing(*path))
        return make_error(Code::NotFound, "load: \"{}\" does not exist in the task's directory", name);
    return find_resolved(*path).context("load");
}

}  // namespace drover::drivers
