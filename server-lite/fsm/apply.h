// SPDX-License-Identifier: Apache-2.0
// One command onto one state: the whole meaning of the log. Pure and deterministic. Called on the apply
// thread by fsm.cpp, and on private copies of the state by the plan applier (what a plan not yet committed
// will do).
#pragma once
#include "base/result.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::cmd {
class Command;
}

namespace drover::server {

// Changes nothing when it answers an error: FailedPrecondition (check-index), NotFound, InvalidArgument (no
// such namespace), Aborted (compare-and-set), AlreadyExists (done before, see Command.request_id),
// Unimplemented (a command of a newer version).
Status apply_command(State& state, uint64_t index, cmd::Command command, Changes& changes);
// The same, but freeing what is left of the command is up to the caller.
Status apply_in_place(State& state, uint64_t index, cmd::Command& command, Changes& changes);

}  // namespace drover::server
