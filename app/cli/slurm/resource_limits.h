// SPDX-License-Identifier: Apache-2.0
// The soft resource limits that travel from sbatch or srun to its tasks.
#pragma once
#include "cli/slurm/options.h"

namespace drover::cli::slurm {

// Returns the value for init::kLimitsEntry. `usual` applies without --propagate.
Result<std::string> propagated_limits(const Options& options, const std::string& usual);

}  // namespace drover::cli::slurm
