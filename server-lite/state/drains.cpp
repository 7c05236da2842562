// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/drains.h"

#include "model/csi.h"
#include "model/status.h"

namespace drover::server {

bool drains_last(const AllocRecord& record) {
    return record.job->type() == model::kJobTypeSystem ||
           model::runs_csi_node_plugin(*record.job, record.alloc->task_group());
}

bool stays_on_node(const model::Allocation& alloc) {
    return !model::terminal(alloc) && !alloc.desired_transition().migrate();
}

int64_t migration_slots(const State& state, const model::Allocation& alloc) {
    const auto job = state.job(alloc.namespace_(), alloc.job_id());
    const auto* group = job && !job->stop() ? model::find_group(*job, alloc.task_group()) : nullptr;
    if (!group || !group->has_migrate()) return INT64_MAX;
    int64_t available = 0;
    for (const auto& record : state.job_allocs(alloc.namespace_(), alloc.job_id())) {
        const auto& peer = *record->alloc;
        if (peer.task_group() == group->name() && stays_on_node(peer))
            available += peer.node_id() == alloc.node_id() || peer.deployment_status().has_healthy();
    }
    return std::max<int64_t>(0, group->migrate().max_parallel() - (group->count() - available));
}

}  // namespace drover::server
