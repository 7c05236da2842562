// SPDX-License-Identifier: Apache-2.0
// Changes the owner of files that a task inherits from a previous allocation's disk or an earlier agent
// version.
#pragma once
#include <functional>
#include <string>

#include "base/directory.h"

namespace drover::agent {

struct InheritingTask {
    std::string task;
    Owner owner;
    // If true, root-owned files are also given to `owner`. Earlier drover versions created some tasks' files
    // as root and let those tasks bypass file permissions; this flag is set for such tasks.
    bool takes_root_files = false;
    // Returns whether another task of the allocation runs as the given user. If so, that user's files in the
    // shared alloc/ directory keep their owner.
    std::function<bool(uid_t)> is_sibling;
};

// Gives a task's existing files to `target.owner`. Blocking. Call it before AllocDir::build_task(), which
// records the new owner and so makes later calls do nothing.
Status inherit_files(const std::string& alloc_dir, const InheritingTask& target);

}  // namespace drover::agent
