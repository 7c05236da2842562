// SPDX-License-Identifier: Apache-2.0
// Fills a RunSpec from the options that sbatch and srun share.
#pragma once
#include "cli/slurm/commands.h"
#include "cli/submit/node_offer.h"
#include "cli/submit/run_spec.h"

namespace drover::cli::slurm {

struct JobRequest {
    api::Client client;
    model::Namespace ns;
    RunSpec spec;     // without its command and files
    NodeOffer offer;  // set by read_resources()
};
Result<JobRequest> prepare_job(const Call& call, const std::string& default_name);

// Returns the variables that --export selects from `env`, or adds.
std::map<std::string, std::string> exported_variables(const Options& options,
                                                      std::map<std::string, std::string> env);
Result<int64_t> time_option(const Options& options);  // 0 without a limit

// Steps of prepare_job(), in this order.
Status read_container(const Call& call, JobRequest& job);
Status read_resources(const Call& call, JobRequest& job);
Status read_dependencies(const Options& options, JobRequest& job);
// Warns of commands in a batch script that will fail only once the job has waited for its turn.
void warn_of_containers(const Call& call, const JobRequest& job, std::string_view script);

}  // namespace drover::cli::slurm
