// SPDX-License-Identifier: Apache-2.0
// Enumerates the scaling policies of a job. They are stored only as part of it.
#pragma once
#include "base/hash.h"
#include "server-lite/scheduler/place.h"

namespace drover::server {

// Calls fn(policy) for each scaling policy in the job. IDs are derived from the policy's target, so they are
// stable across job versions.
template <class Fn>
void each_policy(const model::Job& job, Fn&& fn) {
    const auto visit = [&](model::ScalingPolicy policy, const std::string& group, const std::string& task) {
        const auto name =
            fmt::format("{}\n{}\n{}\n{}\n{}", job.namespace_(), job.id(), group, task, policy.type());
        policy.set_id(Seeded(fnv64(name.data(), name.size())).uuid());
        policy.set_namespace_(job.namespace_());
        if (job.stop()) policy.set_enabled(false);
        policy.set_create_index(job.create_index());
        policy.set_modify_index(job.job_modify_index());
        fn(std::move(policy));
    };
    if (!job.parent_id().empty()) return;  // dispatched and periodic child jobs are not scaled
    for (const auto& group : job.task_groups()) {
        if (group.has_scaling()) visit(group.scaling(), group.name(), "");
        for (const auto& task : group.tasks())
            for (const auto& policy : task.scaling_policies()) visit(policy, group.name(), task.name());
    }
}

}  // namespace drover::server
