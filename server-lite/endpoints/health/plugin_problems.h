// SPDX-License-Identifier: Apache-2.0
// Describes the problems of a node's drivers and device plugins. Pure.
#pragma once
#include <functional>

#include "server-lite/endpoints/health/problems.h"

namespace drover::server {

// Adds the unfinished plugin work that a node has reported. The job, the task and the error appear only if
// `may_read` accepts the allocation's namespace or, for an allocation that the servers do not have, "*".
void add_plugin_problems(const State& state, const model::Node& node, const model::NodeReport& report,
                         const std::function<bool(std::string_view)>& may_read, ProblemVector& out);

}  // namespace drover::server
