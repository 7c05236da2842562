// SPDX-License-Identifier: Apache-2.0
// ProcessTask: a process that outlives the plugin that started it. Every driver whose tasks are processes
// (raw_exec, exec through runc, java, qemu) starts, finds again, watches and ends them here; the shim does
// the work, this is its client. A task directory is enough to find a task again: drivers keep no pid of their
// own. What survives any crash is on disk there: the spec, who the process is, the exit record.
//
// Errors: the kernel's have its errno, other ones are named at each function. Times are unix time in nanoseconds.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "cgroup/cgroup.h"
#include "drover/exec_process.h"

namespace drover::sdk {

// The directory name of a task id: injective, no '/', at most 255 bytes ("ab12/web/9f" -> "ab12%2Fweb%2F9f").
std::string task_dir_name(std::string_view task_id);

struct ProcessRlimit {  // in the units of setrlimit(2)
    int resource = 0;  // RLIMIT_*
    uint64_t soft = 0;
    uint64_t hard = 0;
};

// What to start. Paths are absolute; nothing goes through a shell and the environment is exactly `env`.
struct ProcessSpec {
    std::string task_id;
    std::string command;
    std::vector<std::string> args;  // argv[1..]
    std::vector<std::string> env;   // "K=V"
    std::string words_file;  // where args and env are kept, for exec: in memory, since they may be secret,
                             // and there as long as the task. Empty: on the disk, with the rest
    std::string work_dir;           // empty: "/"
    std::string stdin_path;         // empty: /dev/null
    std::string stdout_path;        // FIFO, file or empty: /dev/null
    std::string stderr_path;
    std::optional<ProcessUser> user;  // absent: as the plugin runs (root)
    std::vector<ProcessRlimit> rlimits;
    std::optional<mode_t> umask;
    std::optional<int> oom_score_adj;
    bool no_new_privs = false;
    std::string network_namespace;  // path; joined by the task alone. Empty: this process's

    // The task's group, made (with its limits) and removed here: "drover/task/<task_dir_name>" (never
    // ".../tasks/...": v1 has files of that name). Empty: no cgroup; then the tree is only the process group
    // and the task's orphans.
    std::string cgroup;
    cgroup::Limits limits;
    cgroup::Overrides cgroup_overrides;  // v1: controller -> where else its hierarchy has the task's group
    // Groups below `cgroup` in which OOM kills happen (v1 counts them per group): runc's sub-group.
    std::vector<std::string> oom_cgroups;

    // Launcher mode: `command` starts the task and exits, leaving its pid in this file (runc run --detach
    // --pid-file). The launcher runs in `cgroup` (v2: in <cgroup>/launch); give the runtime another group below
    // `cgroup`. The launcher's own memory counts against the limit of `cgroup`.
    std::string pid_file;
    // Launcher mode: a hard memory limit, without swap, of this group below `cgroup`, which the shim sets once the
    // launcher has finished: less than the launcher itself needs. A task that has more by then is killed as by OOM.
    std::string memory_limit_cgroup;
    int64_t memory_limit_bytes = 0;
    int64_t launch_timeout_ns = 60'000'000'000;
    // Launcher mode: likewise a limit on the processes and threads of `memory_limit_cgroup`. 0: none.
    uint64_t late_pids_max = 0;
};

enum class ProcessPhase { Starting, Running, Exited, StartFailed, Lost };

// How a task is, or was when it ended.
struct ProcessStatus {
    ProcessPhase phase = ProcessPhase::Starting;
    pid_t pid = 0;
    int64_t started_ns = 0;   // unix
    int64_t finished_ns = 0;  // unix; 0 while it runs
    int exit_code = 0;
    int signal = 0;
    bool oom_killed = false;
    uint32_t adopted = 0;  // how many times its shim had to be replaced
    std::string message;   // StartFailed, Lost: why
    bool shim_terminated = false;  // the shim got SIGTERM shortly before the exit, as in a shutdown

    bool ended() const { return phase != ProcessPhase::Starting && phase != ProcessPhase::Running; }
};

class ProcessTask;

// As a driver tells a task's end: a signal's has the exit code 128 + signal, as with shells; of one that nobody saw
// `error` tells why.
ExitResult exit_result(const ProcessStatus& status);

struct ProcessHostOptions {
    std::string state_dir;  // holds one directory per task; made with 0700 when missing
    std::string cgroup_parent =
        cgroup::kDefaultParent;  // shims live in <parent>/shims; empty: no cgroups at all
    std::string shim_path;  // empty: $DROVER_SHIM, else the copy carried inside the SDK, put into state_dir
};

// One per plugin process: the state directory, the shim binary, and one thread that watches all tasks. Thread-safe.
class ProcessHost {
 public:
    // Makes the directory and puts the shim into it. An Error names the path that cannot be made, read or executed.
    static Result<std::unique_ptr<ProcessHost>> open(ProcessHostOptions options);
    ~ProcessHost();  // tasks and their shims go on; only the watching ends

    // Returns once the command was exec'ed (or the launcher has finished); an Error means nothing is left
    // running. Starting an id whose directory has been started already is AlreadyExists. What a crash in here leaves
    // behind recover() or a destroy() settles.
    Result<std::shared_ptr<ProcessTask>> start(const ProcessSpec& spec);

    // Finds a task started by this or an earlier process, running or ended. NotFound: no such directory, or
    // one in which nothing was ever started (it is cleaned away). A task whose shim is gone gets a new one.
    // Found in the middle of its launch: Await returns as start() would have, Return at once (to destroy it).
    enum class InLaunch { Await, Return };
    Result<std::shared_ptr<ProcessTask>> recover(const std::string& task_id,
                                                 InLaunch in_launch = InLaunch::Await);

    // Ids of all task directories, whatever their state (a crash may have left some that nobody asked for).
    Result<std::vector<std::string>> list() const;

    // <state_dir>/<task_dir_name(id)>: the driver may keep its own files there; destroy() removes them.
    std::string task_dir(const std::string& task_id) const;
    const std::string& shim_path() const;

 private:
    friend class ProcessTask;
    struct Impl;
    explicit ProcessHost(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

// One task. Thread-safe; calls block only as long as they say. Must not outlive its ProcessHost.
class ProcessTask {
 public:
    ~ProcessTask();
    const std::string& id() const;
    const std::string& dir() const;
    pid_t pid() const;
    int64_t started_ns() const;
    ProcessStatus status() const;  // the newest known, no I/O

    // Calls back exactly once, on the watch thread, when the exit record is written (at once, on the caller's
    // thread, when it already is); it is on disk a second later, unless the task was destroyed. Must not block.
    // Survives the death of the shim; the callback dies with this process, its successor recovers and asks again.
    void on_exit(std::function<void(const ProcessStatus&)> callback);
    // Blocks; nullopt when the timeout passes first. Negative: no timeout.
    std::optional<ProcessStatus> wait(int64_t timeout_ns) const;

    // To the task's process. FailedPrecondition when it has ended.
    Status signal(int number);
    // signal, at most timeout_ns of patience, then SIGKILL to the whole tree; returns when it has ended. The
    // order is with the shim: it is carried out even when the caller dies in between. signal 0: kill at once.
    Status stop(int number, int64_t timeout_ns);
    // Ends what still runs (force) or refuses to (FailedPrecondition), then removes cgroup and directory;
    // FIFOs in it stay, they are the agent's. Safe to repeat after a crash anywhere.
    Status destroy(bool force);

    // The counters of its cgroup; Unimplemented without one. oom_kills is not sampled: status() tells at the end.
    Result<cgroup::Stats> stats() const;
    const std::optional<cgroup::Cgroup>& group() const;
    Result<std::vector<pid_t>> procs() const;

    // A second program beside this task, for run_exec(): with the task's user, environment, working directory, cgroup
    // and network. Read from the task directory, so it is the same after a restart. FailedPrecondition when the
    // task has ended. In launcher mode it is the launcher's: the driver says how its runtime executes one.
    Result<ExecProgram> exec_program(const std::vector<std::string>& command) const;

 private:
    friend class ProcessHost;
    struct Impl;
    explicit ProcessTask(std::shared_ptr<Impl> impl);
    std::shared_ptr<Impl> impl_;
};

}  // namespace drover::sdk
