// SPDX-License-Identifier: Apache-2.0
// Computes a job's health by comparing its current allocations with the desired ones. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

model::JobHealth job_health(const State& state, const model::Job& job);

}  // namespace drover::server
