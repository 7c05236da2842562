// SPDX-License-Identifier: Apache-2.0
// ProcessDriver: a driver whose tasks are processes of this machine, but for the one thing that only its
// author knows: how a task's config becomes a process (prepare). Handles, the table of tasks, recovery,
// stopping, signals, stats, exec and cleaning are done here, by ProcessHost (drover/process_task.h) with its
// shim.
//
// Threads: as for Driver. The hooks may run for several tasks at the same time. exec_program and
// deliver_signal may overlap with any call about their own task, too.
//
// Crash: the task directory is enough. driver_state only says which layout it was written with, so a task is
// found by its id alone, also when the agent died before it stored a handle.
#pragma once
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "drover/driver.h"
#include "drover/exec_process.h"
#include "drover/process_task.h"
#include "drover/usage.h"

namespace drover::sdk {

// What a job's resources mean for a cgroup: cpu shares, memory (hard and, with memory_max, soft; soft alone when that
// is -1), no swap, cpuset.
cgroup::Limits resource_limits(const Resources& resources);
// Of these only the cpuset, which also holds for tasks without limits.
cgroup::Limits cpuset_limits(const Resources& resources);

// A path in the task's private/ directory; empty if the host made none. Prefer ProcessDriver::memory_file(),
// whose files are outside the allocation's directory.
std::string secret_file(const TaskConfig& config, std::string_view name);

enum class SignalTarget { Main, All };  // the task's main process, or all of its processes

class ProcessDriver : public Driver {
 public:
    // As Driver promises them. Beyond the errors of the author's own functions: AlreadyExists (a start of a known id),
    // NotFound, FailedPrecondition (signal or exec of a task that has ended), and the kernel's with their errno.
    Result<StartedTask> start_task(const TaskConfig& config) override;
    // A few for each core: a start is work for this machine, and a thousand at once would only hold a thread and
    // descriptors each, which every fork then has to copy and close.
    size_t starts_at_once() const override;
    Status recover_task(const TaskHandle& handle) override;
    Status wait_task(const std::string& task_id, ExitCallback done) override;
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    Status destroy_task(const std::string& task_id, Force force) override;
    Result<TaskStatus> inspect_task(const std::string& task_id) override;
    Result<TaskStats> task_stats(const std::string& task_id) override;
    // Counts the deleted files that the task keeps open. Override it to add what the driver stores for the
    // task.
    Result<uint64_t> task_disk_usage(const std::string& task_id) override;
    Result<TaskStorage> task_storage(const std::string& task_id) override;
    Status signal_task(const std::string& task_id, const std::string& signal) override;
    Status confine_task(const std::string& task_id, const std::string& shared_cpus) override;
    Result<ExecOutput> exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                 int64_t timeout_ns) override;
    Result<ExitResult> exec_task_streaming(const std::string& task_id, const ExecRequest& request,
                                           ExecStream& stream) override;
    // Omits the tasks of older SDK versions until they are recovered, because their owner is not recorded.
    Result<std::vector<std::string>> stored_task_ids() override;

 protected:
    // The task's config as a process to start; files it needs may be made. Errors are what the user sees;
    // after one, and after a start that failed, cleanup() is called. process_spec() is a good beginning. What
    // a crash in here leaves behind is cleanup()'s, by the id alone. Where it sets no user the process runs
    // as the job's (an error when this machine does not have him); but a launcher (pid_file) as the plugin,
    // it sees to that itself. If current_call().stop is set when this returns, the process is not launched.
    // At an isolated level, the start fails if the process would run as root with the job's environment.
    virtual Result<ProcessSpec> prepare(const TaskConfig& config) = 0;
    // Removes what prepare() and the started program left beside the task directory, its processes being gone. Also
    // called for ids nobody knows; again is fine. An error is what destroy_task answers.
    virtual Status cleanup(const std::string& task_id) {
        (void)task_id;
        return {};
    }
    // A failed start, told better than by the launcher's exit code.
    virtual Error explain(Error error, const std::string& task_id) {
        (void)task_id;
        return error;
    }

    // How a second program is run in this task, which runs. The default: this driver has no exec. Where the
    // task is a plain process: task.exec_program(request.command). An error is what the user reads. At an
    // isolated level, the exec fails if the job's command or environment would be that of a root process.
    virtual Result<ExecProgram> exec_program(const ProcessTask& task, const ExecRequest& request);

    // Delivers a signal inside the task, for a runtime that does not pass signals on. It gets every signal,
    // warning and stop signal except SIGKILL, which kills the runtime with the task. A stop's timeout is
    // enforced after it returns, so it must not block for long. The default returns Unimplemented, and the
    // SDK then signals the supervised process.
    virtual Status deliver_signal(const ProcessTask& task, int number, SignalTarget target);

    // Id, environment, working directory, output files, cgroup with its limits, and network of the task: what most
    // processes begin with.
    // (A driver is given a network only if its capabilities have NetworkMode::Group.)
    ProcessSpec process_spec(const TaskConfig& config) const;
    // What set_config found: state_dir as configured (empty: the agent's, else /var/lib/drover-plugins/<name>), and the
    // speed of this machine's cores. For set_config(); after a crash the directory must be the same one.
    void configure(const std::string& state_dir, const std::optional<AgentConfig>& agent);
    std::string state_dir() const;
    // The path for a file that contains the task's secrets, such as its environment. It is in a tmpfs that no
    // job can name, and is removed with the task. Empty if the host does not ask to keep them off the disk.
    Result<std::string> memory_file(const TaskConfig& config, std::string_view name) const;
    // <parent>/<name of the task directory, with 8 digits of the allocation>; empty: no cgroups.
    std::string task_cgroup(const std::string& task_id) const;
    // Returns the path of the shim, a static program in the state directory.
    Result<std::string> shim_path();
    // Returns a task that has been started or recovered, or NotFound.
    Result<std::shared_ptr<ProcessTask>> process_task(const std::string& task_id);

 private:
    struct Task;

    // Opened at the first use: short-lived instances that only tell their config must not touch the state directory.
    Result<ProcessHost*> host();
    Result<std::shared_ptr<Task>> find(const std::string& task_id);
    std::string memory_dir(const std::string& task_id) const;
    Status deliver_stop_signal(const ProcessTask& task, int number);
    Status remove_files(const std::string& task_id);
    Result<ProcessSpec> complete_spec(const TaskConfig& config);
    Result<StartedTask> start(const TaskConfig& config);
    Result<StartedTask> adopt(const TaskConfig& config, std::shared_ptr<ProcessTask> process);

    mutable std::mutex mutex_;
    std::string configured_state_dir_;
    double core_mhz_ = 0;
    std::unique_ptr<ProcessHost> host_;
    std::map<std::string, std::shared_ptr<Task>> tasks_;
    std::set<std::string> starting_;  // ids
    std::condition_variable start_over_;
};

}  // namespace drover::sdk
