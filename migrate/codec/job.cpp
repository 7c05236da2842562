// SPDX-License-Identifier: Apache-2.0
// See job.h.
#include "migrate/codec/job.h"

#include "model/canonicalize.h"
#include "model/validate.h"
#include "proto/model/job.pb.h"

namespace drover::migrate {
namespace {

void normalize_group(model::TaskGroup& group) {
    if (group.has_disconnect() && group.disconnect().lost_after() == 0)
        group.mutable_disconnect()->clear_lost_after();
    if (group.has_scaling()) {
        group.mutable_scaling()->clear_create_index();
        group.mutable_scaling()->clear_modify_index();
    }
}

}  // namespace

Status normalize_job(model::Job& job) {
    DROVER_CHECK(model::check_size(job).context(fmt::format("job {:?}", job.id())));
    for (auto& group : *job.mutable_task_groups()) normalize_group(group);
    model::canonicalize(job);
    return {};
}

}  // namespace drover::migrate
