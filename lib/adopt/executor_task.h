// SPDX-License-Identifier: Apache-2.0
// A raw_exec, exec or java task that runs under Nomad's executor.
//
// The task can outlive its executor, so everything here acts on the process and its cgroup directly. The
// executor is asked only for the exit code, which it keeps as the task's parent. Thread-safe.
#pragma once
#include <condition_variable>
#include <memory>
#include <mutex>

#include "adopt/handle.h"
#include "base/fd.h"
#include "drover/driver.h"
#include "drover/exec_process.h"
#include "drover/usage.h"

namespace drover::migrate {

class ExecutorTask {
 public:
    // Starts a thread that waits for the exit. Returns NotFound if both the task and its executor are gone.
    static Result<std::shared_ptr<ExecutorTask>> recover(const sdk::TaskHandle& handle);

    Status wait(sdk::ExitCallback done);
    Status signal(const std::string& name);
    Status stop(int64_t timeout_ns, const std::string& signal_name);
    Status destroy(sdk::Force force);
    Status confine(const std::string& shared_cpus) const;
    sdk::TaskStatus status() const;
    sdk::TaskStats stats(double core_mhz);
    Result<sdk::ExecProgram> exec_program(const std::vector<std::string>& command) const;

 private:
    void watch();
    sdk::ExitResult read_exit() const;
    bool await_exit(int64_t timeout_ns) const;
    bool runs() const;

    AdoptedTask task_;
    sdk::TaskConfig config_;
    UniqueFd pidfd_;           // invalid if the process had been reaped before
    bool has_cgroup_ = false;  // false under an unprivileged Nomad, or if the job overrides its cgroup

    mutable std::mutex mutex_;
    mutable std::condition_variable exited_;
    std::optional<sdk::ExitResult> exit_;
    int64_t completed_ns_ = 0;
    std::vector<sdk::ExitCallback> waiters_;
    sdk::UsageMeter usage_;
};

}  // namespace drover::migrate
