// SPDX-License-Identifier: Apache-2.0
// Shows the servers' diagnosis of a job. The job list, `job status` and the monitors share it.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "cli/framework/support.h"
#include "proto/model/model.pb.h"

namespace drover::cli {

// Returns nothing if the request fails, or the servers are too old to compute health.
std::optional<model::JobListStub> read_job_health(api::Client& client, const std::string& ns,
                                                  const std::string& job_id);

struct JobProblem {
    std::string kind;  // of a wait; empty for the cause of the job's health
    std::string description, alloc_id, task;
};
// Returns the cause of the health status, if it has one, and then the waits.
std::vector<JobProblem> job_problems(const model::JobHealth& health);

// Returns the problems for a terminal, with the usual remedy for the first. Each line begins with a newline.
std::string problems_with_advice(const std::vector<JobProblem>& problems, size_t width);

// Returns the health status or, for a run that has ended, its outcome.
std::string health_word(const model::JobListStub& job);
// Returns "1/2", or "-" if nothing should run.
std::string running_of_desired(const model::JobHealth& health);
// Lists jobs with their health, each with its first problem below it.
std::string job_health_table(const Streams& io, const std::vector<model::JobListStub>& jobs,
                             bool with_namespace);

// Returns a phrase such as "at 10.0.0.5:8080 on node1" for the job's running allocations, or an empty string.
std::string job_location(api::Client& client, const std::string& ns, const std::string& job_id);

}  // namespace drover::cli
