// SPDX-License-Identifier: Apache-2.0
#include "agent/task/start_environment.h"

#include "agent/integrations/common/tokens.h"
#include "agent/task/hooks/hook.h"
#include "base/log.h"

namespace drover::agent {
namespace {

// Limits the size of a task's saved environment, because all tasks save theirs on the same tmpfs.
constexpr size_t kStartEnvironmentBytesMax = 256u << 10;

}  // namespace

void save_start_environment(SecretStore& store, const TaskContext& task) {
    if (task.task->templates().empty() && task.task->secrets().empty()) return;
    const auto copy = [](const auto& from, auto& to) {
        for (const auto& [name, value] : from) {
            auto& entry = *to.Add();
            entry.set_name(name);
            entry.set_value(value);
        }
    };
    client::StartEnvironment stored;
    copy(task.env.env, *stored.mutable_env());
    copy(task.env.as_written, *stored.mutable_as_written());
    copy(task.env.secrets, *stored.mutable_secrets());
    if (stored.ByteSizeLong() > kStartEnvironmentBytesMax) {
        log::warn(kTaskLog,
                  "environment is too large to survive an agent restart; move large values into files",
                  {{"alloc_id", task.alloc->id()}, {"task", task.task->name()}});
        stored.Clear();
    }
    store.change({task.alloc->id(), task.task->name()},
                 [&](client::TaskSecrets& record) { record.mutable_environment()->Swap(&stored); });
}

void restore_start_environment(SecretStore& store, TaskContext& task) {
    const auto copy = [](const auto& from, auto& to) {
        for (const auto& entry : from) to[entry.name()] = entry.value();
    };
    const auto record = store.of({task.alloc->id(), task.task->name()});
    copy(record.environment().env(), task.env.env);
    copy(record.environment().as_written(), task.env.as_written);
    copy(record.environment().secrets(), task.env.secrets);
}

}  // namespace drover::agent
