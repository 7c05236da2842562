// SPDX-License-Identifier: Apache-2.0
// Checks whether longer time limits for a job's running allocations would delay a reservation. Pure.
#pragma once
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

// Returns the earliest of the other jobs' reservations that would lack a node's resources or its quota if the
// job's allocations got the time limits of `updated`. Returns null if there is none.
const model::Forecast* reservation_delayed_by(const State& state, const model::Job& updated,
                                              const Reservations& reservations, int64_t now);

}  // namespace drover::server
