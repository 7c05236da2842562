// SPDX-License-Identifier: Apache-2.0
// Keeps an isolated job's environment and exec commands away from processes that a ProcessDriver starts as
// root on the host. It recognizes them only where the driver passes them on unchanged, which is what the
// defaults for unconfined tasks do. `plugin check` finds other ways.
#pragma once
#include "drover/exec_process.h"
#include "drover/process_task.h"

namespace drover::sdk {

class RootGuard {
 public:
    // `plugin_uid` is the user of the processes that name none.
    RootGuard(const TaskConfig& task, uid_t plugin_uid);

    // These return PermissionDenied, with the remedy for the driver's author.
    Status check_start(const ProcessSpec& spec) const;
    Status check_exec(const ExecProgram& program, const ExecRequest& request) const;

 private:
    bool applies_to(const std::optional<ProcessUser>& user) const;
    Status check_environment(const std::string& command, const std::vector<std::string>& env) const;
    Error refusal(std::string_view what) const;

    Isolation level_;
    uid_t plugin_uid_;
    StringMap job_env_;  // empty for a privileged task
};

}  // namespace drover::sdk
