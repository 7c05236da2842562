// SPDX-License-Identifier: Apache-2.0
// Checks that updates, drains and rolling restarts leave a service's other replicas running.
#pragma once
#include "server-lite/state/state.h"
#include "tests/sim/generated/ledger.h"

namespace drover::server::sim::generated {

enum class StopKind { Update, Drain, Restart };

// Checks a change of an allocation on the servers. `before` is null for a new one.
void check_availability(Ledger& ledger, const State& state, const AllocRecord* before,
                        const AllocRecord& after);
// Checks that a restore leaves rolling an update back to a deployment.
void check_restored_services(Ledger& ledger, const State& before, const State& saved, const State& after);
// Checks a stop at `now` by an operation that began at `began`.
void check_voluntary_stop(Ledger& ledger, const model::Job& job, Attempt& attempt, int64_t began, int64_t now,
                          StopKind kind);

bool serves_on_gpu(const AllocRecord& record, const std::string& gpu);
// Returns true for a service allocation whose GPU its node asks it to leave.
bool is_on_evacuated_gpu(const State& state, const AllocRecord& record);
// Returns true for a service or system job with a port at an address that `node` asks them to leave.
bool serves_at_lost_address(const model::Node& node, const model::Job& job, const model::Allocation& alloc);

}  // namespace drover::server::sim::generated
