// SPDX-License-Identifier: Apache-2.0
// The output of a whole job, for `drover job logs`, and for `drover logs` with a job's name.
#pragma once
#include "cli/framework/support.h"

namespace drover::cli {

// Prints the job in the first argument, as the flags -f, -n, -tail and -task say. Returns the exit code.
int print_job_logs(Invocation& in, api::Client& client);

}  // namespace drover::cli
