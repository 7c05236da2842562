// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_context_builder.h"

#include "agent/common/client_config.h"
#include "agent/integrations/common/tokens.h"
#include "agent/task/hooks/user_hook.h"
#include "agent/task/reserved_devices.h"
#include "agent/task/shared_cores.h"
#include "agent/task/start_environment.h"
#include "base/isolation.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

Status TaskContextBuilder::lease_user(const sdk::Capabilities& capabilities) {
    // Without a root of its own, only its user separates an isolated task from the host.
    const bool isolated_by_user = capabilities.fs_isolation == sdk::FsIsolation::None &&
                                  required_isolation(task_.alloc()->isolation()) != Isolation::Privileged;
    const bool has_user = user_ || !task_.task().user().empty();
    if (has_user || !(capabilities.dynamic_workload_users || isolated_by_user)) return {};
    DROVER_TRY(auto lease, task_.deps().users.take(current_tick().random));
    user_.emplace(std::move(lease));
    return {};
}

void TaskContextBuilder::restore_user() {
    if (const uint32_t id = task_.record().dynamic_user(); id != 0) user_.emplace(task_.deps().users, id);
}

TaskContext TaskContextBuilder::initial(sdk::Capabilities capabilities) const {
    const TaskDeps& deps = task_.deps();
    const std::string& alloc_id = task_.alloc()->id();
    return TaskContext{.alloc = task_.alloc(),
                       .group = &task_.group(),
                       .task = &task_.task(),
                       .node = deps.node(),
                       .capabilities = std::move(capabilities),
                       .dir = AllocDir(deps.client.alloc_dir(), alloc_id, deps.client.alloc_mounts_dir()),
                       .region = deps.region,
                       .cgroup_parent = deps.client.cgroup_parent(),
                       .fifo_dir = log_fifo_dir(deps.client, alloc_id),
                       .client = &deps.client,
                       .dynamic_user = user_ ? user_->id() : 0,
                       .network = network_,
                       .shared_cpus = deps.cores->now(),
                       .deadline_ns = task_.deadline(),
                       .resumes = task_.record().resumes(),
                       .owner = {},
                       .env = {},
                       .config = {},
                       .devices = {}};
}

std::shared_ptr<TaskContext> TaskContextBuilder::rebuild(sdk::Capabilities capabilities) const {
    auto context = std::make_shared<TaskContext>(initial(std::move(capabilities)));
    restore_users(task_, *context);
    for (const auto& hook : task_.deps().hooks) {
        if (!hook.again_to_recover) continue;
        if (auto status = hook.run(*context); !status)
            log::debug(kTaskLog, "cannot rebuild the config of a running task",
                       {{"error", status.error().message()}});
    }
    context->add_devices(from_record(task_.record().devices()));
    restore_start_environment(task_.deps().tokens->secrets(), *context);
    return context;
}

}  // namespace drover::agent
