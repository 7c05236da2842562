// SPDX-License-Identifier: Apache-2.0
// Creates pending evaluations. Callers propose them in the same command as the change that triggered them.
#pragma once
#include "server-lite/runtime/runtime.h"
#include "server-lite/state/state.h"

namespace drover::server {

model::Evaluation new_eval(Runtime& runtime, const model::Job& job, std::string_view trigger);

// Returns an evaluation that advances `deployment`, with the priority of the evaluation that started it.
model::Evaluation deployment_eval(Runtime& runtime, const model::Job& job,
                                  const model::Deployment& deployment);

// Returns one evaluation for each job with live allocations on `node`, and each system job that targets it.
std::vector<model::Evaluation> node_evals(Runtime& runtime, const State& state, const model::Node& node,
                                          std::string_view trigger);

}  // namespace drover::server
