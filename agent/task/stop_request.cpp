// SPDX-License-Identifier: Apache-2.0
#include "agent/task/stop_request.h"

#include "proto/client/state.pb.h"

namespace drover::agent {

StopRequest::StopRequest(Kind kind)
    : kills_(kind == Kill),
      restarts_(kind != None && kind != Kill && kind != RunForShutdown),
      for_shutdown_(kind == Shutdown || kind == RunForShutdown),
      counts_as_failure_(kind == RestartAsFailure || kind == RestartAllAsFailure),
      in_lifecycle_order_(kind == RestartAll || kind == RestartAllAsFailure) {}

StopRequest StopRequest::load(const client::TaskRecord& record) {
    StopRequest request;
    request.kills_ = record.kill();
    request.restarts_ = record.restart_requested();
    request.for_shutdown_ = record.interrupted();
    request.counts_as_failure_ = record.restart_counts();
    request.in_lifecycle_order_ = record.await_turn();
    return request;
}

void StopRequest::store(client::TaskRecord& record) const {
    record.set_kill(kills_);
    record.set_restart_requested(restarts_);
    record.set_interrupted(for_shutdown_);
    record.set_restart_counts(counts_as_failure_);
    record.set_await_turn(in_lifecycle_order_);
}

StopRequest::Kind StopRequest::kind() const {
    if (kills_) return Kill;
    if (for_shutdown_) return restarts_ ? Shutdown : RunForShutdown;
    if (!restarts_) return None;
    if (counts_as_failure_) return in_lifecycle_order_ ? RestartAllAsFailure : RestartAsFailure;
    return in_lifecycle_order_ ? RestartAll : Restart;
}

}  // namespace drover::agent
