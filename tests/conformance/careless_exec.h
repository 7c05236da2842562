// SPDX-License-Identifier: Apache-2.0
// The faulty driver's mistakes in exec. They enter the task with nsenter, so no safeguard of the SDK applies.
#pragma once
#include "drover/exec_process.h"

namespace drover::conformance {

struct ExecTarget {
    std::string pid;
    sdk::StringMap job_env;
    bool is_recovered = false;
};

// Returns nothing if the fault does not affect this request.
std::optional<sdk::ExecProgram> careless_exec(std::string_view fault, const ExecTarget& task,
                                              const sdk::ExecRequest& request);

// Describes a program that runs as root on the host.
sdk::ExecProgram host_program(const std::vector<std::string>& command, const sdk::StringMap& env = {});

}  // namespace drover::conformance
