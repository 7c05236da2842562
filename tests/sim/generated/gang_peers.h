// SPDX-License-Identifier: Apache-2.0
// Ranks that exit with 1 when a peer disappears, as those of torchrun do, and what their gang is guaranteed.
#pragma once
#include "server-lite/state/state.h"
#include "tests/sim/generated/client.h"

namespace drover::server::sim::generated {

// Makes the process exit `delay` after a main process of its gang that ran beside it has ended without
// success.
void watch_peers(Client& client, Attempt& attempt, Process& process, int64_t delay);

// Checks the state of a run: interruptions alone neither fail such a gang nor use its reschedule attempts.
void check_interrupted_gang(Ledger& ledger, const State& state, const model::Job& job);

// Checks a new member of a gang that restarts as a whole: it must not wait for a node that is known to be
// silent, while its peers start without it.
void check_gang_restart(Ledger& ledger, const State& state, const AllocRecord& placed);

}  // namespace drover::server::sim::generated
