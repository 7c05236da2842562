// SPDX-License-Identifier: Apache-2.0
// Precompiled header of the server modules that use the state: pch_full.h, the tables and the log commands.
#pragma once
#include "pch_full.h"

#include "proto/raft/command.pb.h"
#include "server-lite/state/change.h"
#include "server-lite/state/state.h"

namespace drover::pch {

// See pch_templates.h.
inline void use_state(server::State& state) {
    state = *std::make_shared<server::State>(state);
    server::each_table([&]<class T>(T) { static_cast<void>(std::as_const(state).of<T>().get("")); });
    use_values<server::StatePtr, std::vector<server::AllocPtr>, std::vector<server::EvalPtr>,
               std::vector<server::NodePtr>>();
}

}  // namespace drover::pch
