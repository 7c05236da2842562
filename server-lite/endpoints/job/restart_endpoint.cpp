// SPDX-License-Identifier: Apache-2.0
// The Restarts service: turns and progress of rolling restarts.
#include "model/status.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/client_allocs.h"
#include "server-lite/leader/rolling_restart.h"
#include "server-lite/runs/alloc_failure.h"
#include "server-lite/serving/serving.h"

namespace drover::server {
namespace {

Result<cluster::RestartProgressResponse> restart_progress(const State& state, const std::string& alloc_id,
                                                          int64_t now) {
    const auto restarted = state.alloc(alloc_id);
    if (!restarted) return make_error(Code::NotFound, "alloc not found");
    const auto record = latest_replacement(state, restarted);
    const auto& group = *model::find_group(*record->job, record->alloc.task_group());
    const int64_t deadline = group.update().healthy_deadline();
    cluster::RestartProgressResponse response;
    response.mutable_meta()->set_index(state.index);
    auto& progress = *response.mutable_progress();
    progress.set_timeout(deadline > 0 ? deadline : recovery_deadline(group));
    // The leader resets the restart time to 0 once the allocation has been up for long enough.
    const bool settled = record->alloc->desired_transition().has_template_restart_time() &&
                                 !started_after_failure(*record->alloc)
                             ? restart_time(*record) == 0
                             : min_uptime(*record->alloc, now) >= settle_time(group);
    if (settled && is_fully_up(state, *record)) {
        progress.set_status("healthy");
    } else if (record->brief.terminal() || awaits_restart(*record)) {
        progress.set_status("unhealthy");
        progress.set_reason(diagnose_alloc(*record).description);
    } else {
        progress.set_status("starting");
    }
    return response;
}

}  // namespace

void register_restart_endpoints(Endpoints& e, const DutyRef<RollingRestart>& current_restarts) {
    using namespace cluster;
    auto& replica = e.replica();
    e.write<TakeTurnRequest, TakeTurnResponse>(
        "Restarts.TakeTurn", [&replica, current_restarts](const auto& r, const auto& done) {
            const auto state = replica.store.snapshot();
            if (const auto node = authenticate_node(*state, r->node_id(), r->secret_id()); !node)
                return done(node.error());
            const auto record = state->alloc(r->alloc_id());
            if (!record || record->alloc->node_id() != r->node_id())
                return done(make_error(Code::PermissionDenied, "allocation {} does not run on this node",
                                       r->alloc_id()));
            const auto restarts = current_restarts();
            restarts ? restarts->take(r->alloc_id(), RollingRestart::Cause::Template, done, r->waited())
                     : done(no_leader_error());
        });
    e.write<RestartTurnRequest, TakeTurnResponse>(
        "Restarts.Request", [current_restarts](const auto& r, const auto& done) {
            const auto restarts = current_restarts();
            restarts ? restarts->take(r->alloc_id(), RollingRestart::Cause::Operator, done)
                     : done(no_leader_error());
        });
    e.handle<RestartProgressRequest, RestartProgressResponse>(
        "Restarts.Progress", [&replica](const auto& r, const auto& done) {
            done(restart_progress(*replica.store.snapshot(), r->alloc_id(), replica.runtime.unix_now()));
        });
}

}  // namespace drover::server
