// SPDX-License-Identifier: Apache-2.0
#include "agent/task_config_check.h"

#include <future>
#include <set>

#include "agent/alloc/alloc_registry.h"
#include "agent/host/config_schema.h"
#include "base/strings.h"
#include "model/status.h"

namespace drover::agent {

Status check_task_configs(const AllocRegistry& registry, const std::string& driver,
                          const ConfigSchema& schema) {
    constexpr size_t kShownMax = 10;
    std::set<std::string> rejected;
    for (const auto& runner : registry.all()) {
        if (runner->over()) continue;
        const auto promise = std::make_shared<std::promise<model::Allocation>>();
        auto future = promise->get_future();
        run_on(runner->strand(), [runner, promise] { promise->set_value(runner->current()); });
        if (future.wait_for(std::chrono::seconds(10)) != std::future_status::ready)
            return Error(Code::Unavailable, "the agent is too busy to check its tasks; repeat the command");
        const model::Allocation alloc = future.get();
        const auto* group = model::find_group(alloc.job(), alloc.task_group());
        if (!group) continue;
        for (const auto& task : group->tasks()) {
            if (task.driver() != driver || rejected.size() == kShownMax) continue;
            if (const auto valid = schema.check(task.config(), {}); !valid)
                rejected.insert(fmt::format("job {:?} in namespace {:?}, task {:?}: {}", alloc.job_id(),
                                            alloc.namespace_(), task.name(), valid.error().message()));
        }
    }
    if (rejected.empty()) return {};
    return make_error(Code::FailedPrecondition,
                      "the new version could not restart tasks that run on this node:\n  {}\nDrain the node "
                      "or stop these jobs, or install a version that also accepts their config",
                      join({rejected.begin(), rejected.end()}, "\n  "));
}

}  // namespace drover::agent
