// SPDX-License-Identifier: Apache-2.0
// The two ways to show a deployment while it is monitored.
#pragma once
#include <memory>

#include "cli/framework/support.h"
#include "proto/model/model.pb.h"

namespace drover::cli {

class DeploymentView {
 public:
    virtual ~DeploymentView() = default;
    // Call this for each state of the deployment, including its last.
    virtual Status show(const model::Deployment& deployment) = 0;
};

// Prints the deployment at each change, and each kind of problem once. Scripts read this. `line_prefix`
// indents the notes.
std::unique_ptr<DeploymentView> deployment_log(Invocation& in, api::Client& client,
                                               std::string_view line_prefix);

// Redraws the job's progress and current problems on a terminal, and ends with where the job answers.
std::unique_ptr<DeploymentView> live_deployment(Invocation& in, api::Client& client);

// Says on a terminal how a job without a new deployment is doing, and what to run next.
void summarize_job(Invocation& in, api::Client& client, const std::string& ns, const std::string& job_id);

}  // namespace drover::cli
