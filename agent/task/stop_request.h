// SPDX-License-Identifier: Apache-2.0
// Why a task's current instance must end. The record stores it as the flags that older agents read.
#pragma once
#include "proto/client/state.pb.h"

namespace drover::agent {

enum class StopRequest {
    None,
    Kill,        // for good
    Restart,     // also for a pause
    RestartAll,  // the task starts again in lifecycle order
    RestartAsFailure,
    RestartAllAsFailure,
    Shutdown,        // the next agent starts the task again
    RunForShutdown,  // a poststop task runs to its end now, and again when its allocation ends
};

inline StopRequest stop_request(const client::TaskRecord& record) {
    using enum StopRequest;
    if (record.kill()) return Kill;
    if (record.interrupted()) return record.restart_requested() ? Shutdown : RunForShutdown;
    if (!record.restart_requested()) return None;
    if (record.restart_counts()) return record.await_turn() ? RestartAllAsFailure : RestartAsFailure;
    return record.await_turn() ? RestartAll : Restart;
}

inline void set_stop_request(client::TaskRecord& record, StopRequest request) {
    using enum StopRequest;
    record.set_kill(request == Kill);
    record.set_interrupted(request == Shutdown || request == RunForShutdown);
    record.set_restart_requested(request != None && request != Kill && request != RunForShutdown);
    record.set_restart_counts(request == RestartAsFailure || request == RestartAllAsFailure);
    record.set_await_turn(request == RestartAll || request == RestartAllAsFailure);
}

}  // namespace drover::agent
