// SPDX-License-Identifier: Apache-2.0
// The checks of a token change that the leader shares with the FSM.
#pragma once
#include "base/result.h"
#include "server-lite/state/state.h"

namespace drover::cmd {
class AccessChange;
}

namespace drover::server {

// Refuses a second bootstrap, and a secret that another token has. The leader calls this before it proposes
// the change. Once all servers support it the FSM does too, which covers concurrent requests.
Status check_token_change(const State& state, const cmd::AccessChange& change);

}  // namespace drover::server
