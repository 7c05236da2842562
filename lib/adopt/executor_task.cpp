// SPDX-License-Identifier: Apache-2.0
#include "adopt/executor_task.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include <algorithm>
#include <thread>

#include "adopt/cgroups.h"
#include "adopt/leftovers.h"
#include "adopt/logs.h"
#include "adopt/process.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/process_exit.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "drover/signals.h"

namespace drover::migrate {
namespace {

constexpr const char* kExecutorWait = "/hashicorp.nomad.plugins.executor.proto.Executor/Wait";
constexpr int64_t kKilledTaskNs = 30 * kSecond;

// Sums the CPU time and resident memory of processes, including the CPU time of their reaped children.
cgroup::Stats process_stats(const std::vector<pid_t>& pids) {
    const auto tick_ns = static_cast<uint64_t>(kSecond / ::sysconf(_SC_CLK_TCK));
    cgroup::Stats sum;
    for (const pid_t pid : pids) {
        const auto text = read_file(fmt::format("/proc/{}/stat", pid)).value_or(std::string());
        const auto fields = split(text.substr(text.rfind(')') + 1), ' ');
        if (fields.size() < 23) continue;
        // The numbers are those of proc_pid_stat(5).
        const auto field = [&](size_t number) { return parse_uint(fields[number - 2]).value_or(0); };
        sum.cpu_user_ns += (field(14) + field(16)) * tick_ns;
        sum.cpu_system_ns += (field(15) + field(17)) * tick_ns;
        sum.memory_rss_bytes += field(24) * static_cast<uint64_t>(::getpagesize());
    }
    sum.cpu_ns = sum.cpu_user_ns + sum.cpu_system_ns;
    sum.memory_usage_bytes = sum.memory_rss_bytes;
    return sum;
}

// Returns the path of a sealed copy of drover-adopt. A task that runs as root could overwrite the installed
// file through /proc/self/exe.
Result<std::string> sealed_helper() {
    static std::mutex mutex;
    static UniqueFd sealed;
    const std::lock_guard lock(mutex);
    if (!sealed) {
        DROVER_TRY(const auto path, adopt_helper_path("../../.."));
        DROVER_TRY(const auto bytes, read_file(path));
        UniqueFd copy(::memfd_create("drover-adopt", MFD_CLOEXEC | MFD_ALLOW_SEALING));
        if (!copy) return Error::from_errno("memfd_create");
        DROVER_CHECK(write_all(copy.get(), bytes));
        if (::fcntl(copy.get(), F_ADD_SEALS, F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE) != 0)
            return Error::from_errno("seal a copy of " + path);
        sealed = std::move(copy);
    }
    return fmt::format("/proc/{}/fd/{}", ::getpid(), sealed.get());
}

// Returns the cgroup.procs file of each cgroup that the process is in and this process is not.
Result<std::vector<std::string>> cgroup_files_of(pid_t pid) {
    DROVER_TRY(const auto theirs, read_file(fmt::format("/proc/{}/cgroup", pid)));
    DROVER_TRY(const auto ours, read_file("/proc/self/cgroup"));
    const auto& layout = cgroup::mounted();
    std::vector<std::string> files;
    for (const auto& line : split(theirs, '\n')) {
        const auto parts = split(line, ':');
        if (parts.size() < 3 || ("\n" + ours).find("\n" + line + "\n") != std::string::npos) continue;
        const auto* root = parts[1].empty() ? &layout.root2 : layout.hierarchy(split(parts[1], ',').front());
        if (root && !root->empty())
            files.push_back(*root + line.substr(parts[0].size() + parts[1].size() + 2) + "/cgroup.procs");
    }
    return files;
}

// Returns "UID GID GROUP..." for the job's user, or "" if it has none. Nomad does not always give a task its
// user's groups, so these come from the process, unless that has switched to another user.
Result<std::string> exec_user_ids(const AdoptedTask& task) {
    if (task.user().empty()) return std::string();
    DROVER_TRY(const auto user, sdk::find_user(task.user()));
    DROVER_TRY(const auto text, read_file(fmt::format("/proc/{}/status", task.process().pid())));
    std::map<std::string, std::string> status;
    for (const auto& line : split(text, '\n'))
        if (const auto columns = split(line, '\t'); columns.size() > 1) status[columns[0]] = columns[1];
    if (status["Uid:"] == std::to_string(user.uid))
        return std::string(trim(fmt::format("{} {} {}", user.uid, status["Gid:"], status["Groups:"])));
    auto ids = fmt::format("{} {}", user.uid, user.gid);
    for (const gid_t group : user.groups) ids += fmt::format(" {}", group);
    return ids;
}

}  // namespace

Result<std::shared_ptr<ExecutorTask>> ExecutorTask::recover(const sdk::TaskHandle& handle) {
    auto self = std::make_shared<ExecutorTask>();
    DROVER_TRY(self->task_, parse_adopted_task(handle.driver_state));
    self->config_ = handle.config;
    const auto& task = self->task_;
    if (auto pidfd = open_process(task.process()))
        self->pidfd_ = std::move(*pidfd);
    else if (pidfd.error().code() != Code::NotFound)
        return pidfd.error();
    else if (!process_runs(task.executor()))
        return sdk::task_not_found(handle.config.id);
    self->has_cgroup_ = !task.cgroups().empty() && !cgroup_members(task.cgroups(0)).empty();
    std::thread([self] { self->watch(); }).detach();
    return self;
}

void ExecutorTask::watch() {
    const bool ran = runs();
    while (runs()) sys::pidfd_exited(pidfd_.get(), -1);
    // Without a cgroup, only the process group leads to the task's children.
    if (ran && !has_cgroup_) ::kill(-task_.process().pid(), SIGKILL);
    const auto result = read_exit();
    if (kill_task_processes(task_)) await_end_of_output(task_);  // destroy() reports a failure
    std::unique_lock lock(mutex_);
    exit_ = result;
    completed_ns_ = unix_now();
    const auto waiters = std::exchange(waiters_, {});
    lock.unlock();
    exited_.notify_all();
    for (const auto& waiter : waiters) waiter(result);
}

sdk::ExitResult ExecutorTask::read_exit() const {
    // Asks the kernel first, because it keeps the status of a zombie only until that is reaped.
    const auto zombie = sys::read_proc_stat(task_.process().pid());
    int status = zombie.wait_status;
    const bool kernel_knows = pidfd_ && ((zombie.state == 'Z' && process_exists(task_.process())) ||
                                         sys::pidfd_wait_status(pidfd_.get(), &status));
    sdk::ExitResult result;
    ExecutorExit response;
    if (const auto asked = call_process(task_.executor(), kExecutorWait, &response)) {
        result.exit_code = response.process().exit_code();
        result.signal = response.process().signal();
        result.oom_killed = response.process().oom_killed();
    } else if (kernel_knows) {
        result.signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
        result.exit_code = result.signal ? 128 + result.signal : WEXITSTATUS(status);
    } else {
        result.exit_code = -1;
        result.error = "exit status unknown: cannot query Nomad's executor: " + asked.error().message();
    }
    if (result.signal == SIGKILL && !task_.cgroups().empty())
        if (const auto group = cgroup::Cgroup::open(task_.cgroups(0)); group && group->oom_kills() > 0)
            result.oom_killed = true;
    return result;
}

bool ExecutorTask::runs() const {
    return pidfd_ && !sys::pidfd_exited(pidfd_.get(), 0);
}

bool ExecutorTask::await_exit(int64_t timeout_ns) const {
    std::unique_lock lock(mutex_);
    return exited_.wait_for(lock, std::chrono::nanoseconds(timeout_ns), [&] { return exit_.has_value(); });
}

Status ExecutorTask::wait(sdk::ExitCallback done) {
    std::unique_lock lock(mutex_);
    if (!exit_) {
        waiters_.push_back(std::move(done));
        return {};
    }
    lock.unlock();
    done(*exit_);
    return {};
}

Status ExecutorTask::signal(const std::string& name) {
    DROVER_TRY(const int number, sdk::parse_signal(name));
    if (!runs()) return make_error(Code::FailedPrecondition, "task {} has exited", config_.id);
    if (!signal_process(pidfd_.get(), task_.process().pid(), number))
        return Error::from_errno("send " + name);
    return {};
}

Status ExecutorTask::stop(int64_t timeout_ns, const std::string& signal_name) {
    if (auto sent = signal(signal_name.empty() ? "SIGINT" : signal_name); !sent && runs()) return sent;
    if (await_exit(timeout_ns)) return {};
    DROVER_CHECK(kill_process(task_.process()));
    if (await_exit(kKilledTaskNs)) return {};
    return make_error(Code::DeadlineExceeded, "task {} did not exit after SIGKILL", config_.id);
}

Status ExecutorTask::destroy(sdk::Force force) {
    if (force == sdk::Force::No && runs())
        return make_error(Code::FailedPrecondition, "task {} is still running", config_.id);
    auto status = stop(0, "SIGKILL");
    if (status) status = remove_leftovers(task_);
    return status ? status : Status(std::move(status).error().with_retry(Retry::Yes));
}

// Changes the cpuset that Nomad's tasks share, so that Nomad controls them again if the node goes back.
Status ExecutorTask::confine(const std::string& shared_cpus) const {
    if (!has_cgroup_) return {};
    DROVER_TRY(auto group, cgroup::Cgroup::open(nomad_shared_cpuset(cgroup::mounted().version)));
    return group.confine(shared_cpus);
}

sdk::TaskStatus ExecutorTask::status() const {
    const std::lock_guard lock(mutex_);
    return {.id = config_.id,
            .name = config_.name,
            .state = exit_ ? sdk::TaskState::Exited : sdk::TaskState::Running,
            .started_unix_ns = task_.started_at_ns(),
            .completed_unix_ns = completed_ns_,
            .exit = exit_.value_or(sdk::ExitResult()),
            .attributes = {{"pid", std::to_string(task_.process().pid())}},
            .network = {}};
}

sdk::TaskStats ExecutorTask::stats(double core_mhz) {
    cgroup::Stats now;
    if (has_cgroup_)
        if (const auto group = cgroup::Cgroup::open(task_.cgroups(0))) now = group->stats().value_or(now);
    // With cgroup v1, Nomad does not put a raw_exec task into every hierarchy.
    if ((now.cpu_ns == 0 || now.memory_usage_bytes == 0) && runs())
        now = process_stats(has_cgroup_ ? cgroup_members(task_.cgroups(0))
                                        : std::vector{task_.process().pid()});
    const std::lock_guard lock(mutex_);
    return usage_.measure(now, task_.started_at_ns(), core_mhz);
}

// Does not use the executor, which dies of an exec request once the Nomad agent that started it is gone.
Result<sdk::ExecProgram> ExecutorTask::exec_program(const std::vector<std::string>& command) const {
    if (command.empty()) return Error(Code::InvalidArgument, "command: must not be empty");
    if (!runs()) return make_error(Code::FailedPrecondition, "task {} has exited", config_.id);
    DROVER_TRY(const auto ids, exec_user_ids(task_));
    sdk::ExecProgram program;
    DROVER_TRY(program.command, sealed_helper());
    auto& args = program.args;
    const auto& process = task_.process();
    args = {"enter", std::to_string(process.pid()), std::to_string(process.start_ticks()), ids,
            task_.work_dir()};
    if (::geteuid() == 0) {
        DROVER_TRY(const auto files, cgroup_files_of(process.pid()));
        args.insert(args.end(), files.begin(), files.end());
    }
    args.emplace_back("--");
    args.insert(args.end(), command.begin(), command.end());
    // The prefix keeps the job's variables from affecting the helper while it is still privileged.
    for (const auto& [name, value] : config_.env) program.env.push_back(fmt::format("+{}={}", name, value));
    return program;
}

}  // namespace drover::migrate
