// SPDX-License-Identifier: Apache-2.0
// Derives the IDs and indexes of scaling policies. Only IDs imported from Nomad are stored.
#pragma once
#include "base/hash.h"
#include "server-lite/scheduler/place/seeded.h"

namespace drover::server {

// Sets the ID and indexes. The ID depends only on the policy's target, so it is stable across job versions.
inline void identify_scaling_policy(const model::Job& job, const std::string& group, const std::string& task,
                                    model::ScalingPolicy& policy) {
    const auto name =
        fmt::format("{}\n{}\n{}\n{}\n{}", job.namespace_(), job.id(), group, task, policy.type());
    if (policy.id().empty()) policy.set_id(Seeded(fnv64(name.data(), name.size())).uuid());
    policy.set_create_index(job.create_index());
    policy.set_modify_index(job.job_modify_index());
}

inline model::Job with_scaling_ids(model::Job job) {
    if (!job.parent_id().empty()) return job;  // child jobs are not scaled
    for (auto& group : *job.mutable_task_groups()) {
        if (group.has_scaling()) identify_scaling_policy(job, group.name(), "", *group.mutable_scaling());
        for (auto& task : *group.mutable_tasks())
            for (auto& policy : *task.mutable_scaling_policies())
                identify_scaling_policy(job, group.name(), task.name(), policy);
    }
    return job;
}

// Calls fn(policy) for each scaling policy in the job.
template <class Fn>
void each_policy(const model::Job& job, Fn&& fn) {
    const auto visit = [&](model::ScalingPolicy policy, const std::string& group, const std::string& task) {
        identify_scaling_policy(job, group, task, policy);
        policy.set_namespace_(job.namespace_());
        if (job.stop()) policy.set_enabled(false);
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
