// SPDX-License-Identifier: Apache-2.0
// Registers a run and stays attached to it, for `drover submit` and for Slurm's commands.
#pragma once
#include "api/client/client.h"
#include "cli/submit/interrupt_handler.h"
#include "cli/submit/run_spec.h"

namespace drover::cli {

Result<model::Namespace> read_run_namespace(api::Client& client);
// Prints the servers' warnings.
Status register_run(const Streams& io, api::Client& client, RunSpec spec, const model::Namespace& ns);
// Returns the exit code.
int stay_attached(Streams& io, api::Client& client, const RunSpec& spec, const InterruptHandler& interrupt);

}  // namespace drover::cli
