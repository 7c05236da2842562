// SPDX-License-Identifier: Apache-2.0
// Warns of the changes to a service that will interrupt it. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Appends the warnings about replacing the stored job by `job`. `submitted` is `job` without its defaults.
void warn_of_outages(const State& state, const model::Job& submitted, const model::Job& job,
                     std::string& warnings);
// Appends only the warning about a lower count.
void warn_of_scaling(const State& state, const model::Job& job, std::string& warnings);

}  // namespace drover::server
