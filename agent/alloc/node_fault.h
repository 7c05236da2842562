// SPDX-License-Identifier: Apache-2.0
// Decides whether the end of an allocation was no fault of its job. The tasks' events hold the evidence, so
// it survives a restart of the agent. Pure.
#pragma once
#include "model/fwd.h"

namespace drover::agent {

// Sets the report's node_fault from its status, end cause and task states.
void write_node_fault(model::Allocation& report);

}  // namespace drover::agent
