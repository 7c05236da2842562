// SPDX-License-Identifier: Apache-2.0
#include "model/gang_lifecycle.h"

#include <algorithm>

#include "base/clock.h"
#include "model/endings.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

// Caps the limit, so that adding it to a time cannot overflow.
int64_t capped_time_limit(const TaskGroup& group) {
    return std::min(group.max_run_duration(), kHour * 24 * 365 * 100);
}

}  // namespace

int64_t gang_time_limit(const Job& job, std::string_view gang) {
    int64_t shortest = 0;
    for (const auto& group : job.task_groups())
        if (const int64_t limit = capped_time_limit(group); limit > 0 && group.gang() == gang)
            shortest = shortest == 0 ? limit : std::min(shortest, limit);
    return shortest;
}

int64_t alloc_time_limit(const Allocation& alloc, const TaskGroup& group) {
    const int64_t deadline = alloc.gang().deadline();
    return deadline == 0 ? capped_time_limit(group) : std::max<int64_t>(1, deadline - alloc.create_time());
}

bool main_tasks_succeeded(const Allocation& alloc, const TaskGroup& group) {
    const bool has_leader = std::ranges::any_of(group.tasks(), &Task::leader);
    bool any = false;
    for (const auto& task : group.tasks()) {
        if (has_leader ? !task.leader() : !task.lifecycle().hook().empty()) continue;
        const auto found = alloc.task_states().find(task.name());
        if (found == alloc.task_states().end() || end_cause(found->second) != END_SUCCEEDED) return false;
        any = true;
    }
    return any;
}

}  // namespace drover::model
