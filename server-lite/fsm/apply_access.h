// SPDX-License-Identifier: Apache-2.0
// Validation of ACL token changes, used by both the leader and the FSM.
#pragma once
#include "base/result.h"
#include "server-lite/state/state.h"

namespace drover::cmd {
class AccessChange;
}

namespace drover::server {

// Rejects a repeated ACL bootstrap, and a token whose secret belongs to another token. The leader calls this
// before proposing the change. Once all servers support the check, the FSM repeats it to catch concurrent
// requests.
Status check_token_change(const State& state, const cmd::AccessChange& change);

}  // namespace drover::server
