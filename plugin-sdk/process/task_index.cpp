// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/task_index.h"

#include <unistd.h>

#include "base/escape.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/log.h"
#include "drover/process_task.h"

namespace drover::sdk {

TaskIndex::TaskIndex(const std::string& state_dir, const std::string& driver, const std::string& agent_dir) {
    if (agent_dir.empty()) return;
    dir_ = fmt::format("{}/.index/{}-{:016x}", state_dir, task_dir_name(driver),
                       fnv64(agent_dir.data(), agent_dir.size()));
}

void TaskIndex::add(const std::string& task_id) const {
    if (dir_.empty()) return;
    const std::string name = task_dir_name(task_id), path = join_path(dir_, name);
    // The file is empty, unless the ID was too long for its name.
    const std::string content = percent_decode(name) == task_id ? "" : task_id;
    Status written = write_file(path, content);
    if (!written && make_dirs(dir_, 0700)) written = write_file(path, content);
    if (!written)
        log::warn("process", "cannot index a task",
                  {{"task", task_id}, {"error", written.error().message()}});
}

void TaskIndex::remove(const std::string& task_id) const {
    if (!dir_.empty()) ::unlink(join_path(dir_, task_dir_name(task_id)).c_str());
}

Result<std::vector<std::string>> TaskIndex::list() const {
    std::vector<std::string> ids;
    if (dir_.empty() || !path_exists(dir_)) return ids;
    DROVER_TRY(const auto names, list_dir(dir_));
    for (const std::string& name : names) {
        auto id = percent_decode(name);
        if (!id) id = read_file(join_path(dir_, name), 1 << 16).value_or("");
        if (task_dir_name(*id) == name) ids.push_back(std::move(*id));
    }
    return ids;
}

}  // namespace drover::sdk
