// SPDX-License-Identifier: Apache-2.0
// Tells the batch queue when a forecast is out of date, and which other forecasts its renewal affects. Pure.
#pragma once
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

// Returns a number that changes with the parts of the state that most affect the forecast.
uint64_t forecast_basis(const model::Forecast& forecast, const State& state);
// Returns true if `a` reserves one of the nodes or the quota of `b`.
bool share_capacity(const model::Forecast& a, const model::Forecast& b);
// Returns true if both leave the same capacity to later jobs.
bool same_reservation(const model::Forecast& a, const model::Forecast& b);

}  // namespace drover::server
