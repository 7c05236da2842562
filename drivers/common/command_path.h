// SPDX-License-Identifier: Apache-2.0
// Finds a task's command before anything is started, so that a wrong path is a clear error instead of an exit code.
#pragma once
#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/result.h"
#include "base/search_path.h"

namespace drover::drivers {

// A directory as the task sees it, and where it is on this machine. The first that fits a path is taken.
struct ViewEntry {
    std::string task_path;
    std::string host_path;
    bool untrusted_parents = false;  // tasks can replace directories above host_path: follow no link there
    std::string link_target = {};    // set if the task sees a symlink here
};

// The file of this machine behind an absolute path of the task's view, with each symlink followed as the task would
// follow it. Empty: outside of the view. That it exists is not said.
std::string host_path(const std::string& task_path, const std::vector<ViewEntry>& view);

// Of this machine's, without symlinks; NotFound when it does not exist.
Result<std::string> real_path(const std::string& path);

// The same file as host_path() names, pinned so that no link leads out of the view.
Result<Directory::Entry> find_in_view(const std::string& task_path, const std::vector<ViewEntry>& view);

// Returns true if a file server denies root the lookup. The task's user may succeed, so find_command()
// returns such a command unchecked, and a container's bare name unresolved.
bool is_hidden_from_root(const std::string& task_path, const std::vector<ViewEntry>& view);

// The absolute path, as the task sees it, of an executable file. A command with a slash is taken as it is
// (relative to work_dir); one without is looked for in local_dir and work_dir, then along `search_path` (as
// in $PATH). NotFound and PermissionDenied name the path; a path outside of the view is NotFound;
// InvalidArgument is what cannot be a program of this machine, and a relative path that climbs out. `user`:
// who will run it; in the first two directories, where others may put files too, only programs of his and
// root's count. Absent: everybody's do. `own_dir`: a directory of this machine whose files are made
// executable when they are not, the task's local/: what was downloaded or rendered never is, and who names it
// as the command wants it to run.
Result<std::string> find_command(const std::string& command, const std::string& local_dir,
                                 const std::string& work_dir, const std::string& search_path,
                                 const std::vector<ViewEntry>& view, std::optional<uid_t> user = std::nullopt,
                                 const std::string& own_dir = "");

}  // namespace drover::drivers
