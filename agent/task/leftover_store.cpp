// SPDX-License-Identifier: Apache-2.0
#include "agent/task/leftover_store.h"

#include <algorithm>
#include <cctype>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

constexpr size_t kTaskIdBytesMax = 1024, kTaskSuffixBytesMax = 64;
constexpr uint64_t kLeftoverBytesMax = 64 << 10;

}  // namespace

std::optional<TaskId> parse_task_id(const std::string& task_id) {
    const size_t first = task_id.find('/'), last = task_id.rfind('/');
    if (first == last || task_id.size() > kTaskIdBytesMax || valid_utf8(task_id) != task_id)
        return std::nullopt;
    TaskId id{task_id.substr(0, first), task_id.substr(first + 1, last - first - 1),
              task_id.substr(last + 1)};
    const bool plain = std::ranges::all_of(id.suffix, [](unsigned char c) { return std::isalnum(c) != 0; });
    if (!is_uuid(id.alloc_id) || !plain || id.suffix.empty() || id.suffix.size() > kTaskSuffixBytesMax)
        return std::nullopt;
    return id;
}

LeftoverStore::LeftoverStore(const std::string& state_dir) : dir_(join_path(state_dir, "leftover-tasks")) {}

std::string LeftoverStore::path(const std::string& task_id) const {
    const auto id = parse_task_id(task_id);
    DROVER_ASSERT(id.has_value());
    return fmt::format("{}/{}-{}", dir_, id->alloc_id, id->suffix);
}

std::map<std::string, PluginProblem> LeftoverStore::load() const {
    std::map<std::string, PluginProblem> tasks;
    // trusted path: client state
    for (const auto& name : list_dir(dir_).value_or(std::vector<std::string>())) {
        const std::string file = join_path(dir_, name);
        const auto bytes = read_file(file, kLeftoverBytesMax);  // trusted path: client state
        PluginProblem task;
        const bool parsed = bytes && task.ParseFromString(*bytes);
        const auto task_id =
            fmt::format("{}/{}/{}", task.alloc_id(), task.task(), name.substr(name.rfind('-') + 1));
        if (parsed && parse_task_id(task_id) && path(task_id) == file)
            tasks[task_id] = std::move(task);
        else
            log::warn("client", "ignoring an unreadable record of a leftover task", {{"file", file}});
    }
    return tasks;
}

Status LeftoverStore::put(const std::string& task_id, const PluginProblem& task) const {
    DROVER_CHECK(make_dirs(dir_));                                       // trusted path: client state
    return write_file_durable(path(task_id), task.SerializeAsString());  // trusted path: client state
}

bool LeftoverStore::contains(const std::string& task_id) const {
    return path_exists(path(task_id));  // trusted path: client state
}

void LeftoverStore::erase(const std::string& task_id) const {
    if (const auto removed = remove_tree(path(task_id)); !removed)  // trusted path: client state
        log::warn("client", "cannot remove the record of a leftover task",
                  {{"error", removed.error().message()}});
}

}  // namespace drover::agent
