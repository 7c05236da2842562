// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/gang_access.h"

#include "model/status.h"
#include "server-lite/auth/cluster_token.h"

namespace drover::server {
namespace {

std::string_view gang_name_of(const AllocRecord& record) {
    const auto* group = model::find_group(*record.job, record.alloc.task_group());
    return group ? std::string_view(group->gang()) : std::string_view();
}

const model::Task* find_main_task(const AllocRecord& record, const std::string& name) {
    const auto* group = model::find_group(*record.job, record.alloc.task_group());
    const auto* task = group ? model::find_task(*group, name) : nullptr;
    return task && task->lifecycle().hook().empty() ? task : nullptr;
}

}  // namespace

AllocPtr calling_gang_member(const State& state, const Caller& caller) {
    const auto own = caller.workload ? state.alloc(caller.workload->alloc_id) : nullptr;
    return own && !gang_name_of(*own).empty() ? own : nullptr;
}

bool in_same_gang(const AllocRecord& a, const AllocRecord& b) {
    return a.brief.ns == b.brief.ns && a.brief.job_id == b.brief.job_id &&
           a.job->create_index() == b.job->create_index() && !gang_name_of(a).empty() &&
           gang_name_of(a) == gang_name_of(b);
}

bool may_exec_in_gang(const State& state, const Caller& caller, const std::string& secret, int64_t now,
                      const AllocRecord& target, const std::string& task) {
    const auto own = calling_gang_member(state, caller);
    if (!own || !in_same_gang(*own, target)) return false;
    // A member that is being stopped keeps its sessions with stopping peers, but cannot enter their
    // replacements, which another user may have submitted.
    if (own->brief.server_terminal && !target.brief.server_terminal) return false;
    const auto claims = verify_cluster_token(state, secret, now, kMinute);
    const auto* from = claims ? find_main_task(*own, claims->value("nomad_task", "")) : nullptr;
    const auto* to = find_main_task(target, task);
    if (!from || !to) return false;
    if (own->job->private_environment().id() != target.job->private_environment().id()) return false;
    // Another version of the job may have been submitted by another user.
    if (own->job->version() != target.job->version() && from->user() != to->user()) return false;
    return to->driver() != "raw_exec" || from->driver() == "raw_exec";
}

model::Allocation gang_outline(const AllocRecord& member) {
    model::Allocation out;
    out.set_id(member.alloc->id());
    out.set_namespace_(member.alloc->namespace_());
    out.set_job_id(member.alloc->job_id());
    out.set_task_group(member.alloc->task_group());
    *out.mutable_gang() = member.alloc->gang();
    for (const auto& group : member.job->task_groups()) {
        if (group.gang() != gang_name_of(member)) continue;
        auto& outline = *out.mutable_job()->add_task_groups();
        outline.set_name(group.name());
        outline.set_count(group.count());
        outline.set_gang(group.gang());
        for (const auto& task : group.tasks()) {
            if (!task.lifecycle().hook().empty()) continue;
            auto& main_task = *outline.add_tasks();
            main_task.set_name(task.name());
            main_task.set_leader(task.leader());
        }
    }
    return out;
}

}  // namespace drover::server
