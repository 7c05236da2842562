// SPDX-License-Identifier: Apache-2.0
// Reading a job file for run, plan and validate: HCL, its JSON variant or API JSON (-json), from a path or
// "-" (stdin), with -var, -var-file and NOMAD_VAR_*. The flags are those that the three verbs share.
#pragma once
#include <optional>
#include <string>

#include <google/protobuf/map.h>

#include "cli/framework/support.h"

namespace drover::model {
class Job;
class JobSubmission;
}  // namespace drover::model

namespace drover::cli {

// Flags that a verb declares to take part.
std::vector<Flag> job_file_flags();

// The error text is what follows "Error getting job struct: ".
Status read_job_file(Invocation& in, const std::string& path, model::Job& job,
                     model::JobSubmission& submission);

// Adds where the tasks' `config` blocks stand in that file, so that the server can name the place of a
// mistake.
void add_config_places(const std::string& path, const model::JobSubmission& submission,
                       google::protobuf::Map<std::string, std::string>& out);

// The client for requests about this job, in the region and namespace that the job names. Where it names
// none, those of the flags and the environment become the job's.
std::optional<api::Client> make_client_for(Invocation& in, model::Job& job);

}  // namespace drover::cli
