// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/instances.h"

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {

Instances find_instances(const std::string& task_root) {
    Instances found;
    const auto add = [&found](const std::string& name) {
        const auto task_id = percent_decode(name);
        if (!task_id) return;
        const size_t first = task_id->find('/');
        const size_t last = task_id->rfind('/');
        if (first == last || !is_uuid(task_id->substr(0, first))) return;
        found[task_id->substr(0, first)][task_id->substr(first + 1, last - first - 1)] = *task_id;
    };
    const auto names = list_dir(task_root);  // trusted path: client state
    if (!names) return found;
    for (const auto& name : *names) {
        if (!name.starts_with('.')) {
            add(name);
            // trusted path: client state
        } else if (const auto inner = list_dir(fmt::format("{}/{}/tasks", task_root, name))) {
            for (const auto& one : *inner) add(one);
        }
    }
    return found;
}

}  // namespace drover::agent
