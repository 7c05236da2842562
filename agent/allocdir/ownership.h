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
    // Earlier versions wrote this task's files as root, and let it bypass their permissions.
    bool takes_root_files = false;
    // Whether another task of the allocation runs as this user, and so keeps its files in alloc/.
    std::function<bool(uid_t)> is_sibling;
};

// Call before AllocDir::build_task(), which records the new owner so that later calls do nothing. Blocking.
Status inherit_files(const std::string& alloc_dir, const InheritingTask& target);

}  // namespace drover::agent
