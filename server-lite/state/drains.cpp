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

}  // namespace drover::server
