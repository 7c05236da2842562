// SPDX-License-Identifier: Apache-2.0
// Decides when a batch gang is over, and gives its members their shared deadline. The clients enforce the
// deadline; the first report of it stops the remaining members. Pure.
#pragma once
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

enum class GangEnd { None, Succeeded, TimedOut };

// `allocs`: the gang's allocations that have no replacement.
GangEnd gang_end(const Work& work, const Reconciled& wanted, const model::GangPolicy& policy,
                 const std::vector<AllocPtr>& allocs);

// Returns true for a service's allocation that was stopped after it or its gang failed, and that has no
// replacement, if `job` no longer has that gang. It is then replaced on its own.
bool is_former_gang_member(const model::Job& job, const AllocRecord& record);

// Returns when the gang's new time limit begins if the plan replaces a member that a shutdown has ended, or
// 0. That is after the longest wait for the member's node, because its peers cannot work without it.
int64_t gang_resumption_time(const Work& work, const std::string& gang);

// Sets the deadline of the members that the plan places or updates; call it after placing. The time limit
// counts from the gang's placement. It starts again only if the gang has released all its resources or
// resumes after a shutdown, or if a job update replaces all members.
void set_gang_deadlines(Work& work);

}  // namespace drover::server::detail
