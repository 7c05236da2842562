// SPDX-License-Identifier: Apache-2.0
// Orders namespaces by their recent usage and their weights. Pure.
#pragma once
#include <map>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns false if the scheduler configuration selects the `fifo` order.
bool uses_fair_share(const State& state);

// Returns the namespace's decayed usage in GPU-seconds, with its CPU time converted.
double recent_usage(const State& state, std::string_view ns, int64_t now);

// Numbers the namespaces from 0, by rising usage per weight. Namespaces that tie share a number.
std::map<std::string, int> fair_share_ranks(const State& state, int64_t now);

}  // namespace drover::server
