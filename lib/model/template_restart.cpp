// SPDX-License-Identifier: Apache-2.0
#include "model/template_restart.h"

#include <algorithm>

#include "model/canonicalize.h"
#include "model/equal.h"
#include "model/status.h"
#include "proto/model/job.pb.h"

namespace drover::model {

namespace {

bool is_implied_update(const UpdateStrategy& update) {
    static const UpdateStrategy kImpliedUpdate = [] {
        Job job;
        job.set_type(std::string(kJobTypeService));
        job.add_task_groups();
        canonicalize_api(job);
        return job.task_groups(0).update();
    }();
    return same_message(update, kImpliedUpdate);
}

}  // namespace

bool has_written_update(const Job& submitted, const TaskGroup& group) {
    if (group.has_update()) return !is_implied_update(group.update());
    return submitted.has_update() && !is_implied_update(submitted.update());
}

bool uses_rolling_restart(const TaskGroup& group) {
    const auto& update = group.update();
    if (update.has_template_deadline() && update.template_deadline() == 0) return false;
    return update.max_parallel() > 0 && !is_implied_update(update);
}

int64_t template_deadline(const TaskGroup& group) {
    const auto& update = group.update();
    return update.has_template_deadline() ? update.template_deadline()
                                          : std::max(update.progress_deadline(), update.healthy_deadline());
}

}  // namespace drover::model
