// SPDX-License-Identifier: Apache-2.0
// Fills a RunSpec from the options that sbatch and srun share.
#pragma once
#include "cli/slurm/commands.h"
#include "cli/submit/run_spec.h"

namespace drover::cli::slurm {

struct JobRequest {
    api::Client client;
    model::Namespace ns;
    RunSpec spec;  // without its command and files
};
Result<JobRequest> prepare_job(const Call& call, const std::string& default_name);

// Returns the variables that --export selects from `env`, or adds.
std::map<std::string, std::string> exported_variables(const Options& options,
                                                      std::map<std::string, std::string> env);
Result<int64_t> time_option(const Options& options);  // 0 without a limit

}  // namespace drover::cli::slurm
