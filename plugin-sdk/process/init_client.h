// SPDX-License-Identifier: Apache-2.0
// The plugin's side of a sandbox's init (shim/init_wire.h). A task can take over its init, and with the root
// user also the init's directory, so nothing that comes from either is trusted. All calls block.
#pragma once
#include <optional>
#include <string>

#include "base/fd.h"
#include "plugin-sdk/process/sandbox_files.h"

namespace drover::sdk {

class InitClient {
 public:
    explicit InitClient(const SandboxFiles& files)
        : dir_(files.init_dir()), status_file_(files.status_file()) {}

    // Returns nothing until the init has tried to start the task's command.
    std::optional<Status> start_result() const;
    // Returns false for a task that its driver started before it became a RuntimeDriver.
    bool exists() const;
    // Returns how the task's command ended, given how the runtime did.
    ExitResult command_exit(ExitResult runtime_exit) const;

    Status signal(const ProcessTask& task, int number, SignalTarget target) const;
    Result<ExitResult> exec(const ProcessTask& task, const ExecRequest& request, ExecStream& stream) const;

 private:
    std::string read_status() const;
    Result<UniqueFd> connect(const ProcessTask& task) const;

    std::string dir_, status_file_;
};

}  // namespace drover::sdk
