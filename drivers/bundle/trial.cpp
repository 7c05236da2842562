// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/trial.h"

#include <sys/stat.h>

#include <utility>

#include "base/files.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "drivers/bundle/isolation_config.h"
#include "drivers/bundle/runtime.h"
#include "plugin-sdk/process/guard.h"

namespace drover::drivers::oci {
namespace {

constexpr int64_t kTrialNs = kMinute;  // it may be a JVM on a machine that just booted

Status remove_trial(const ContainerTrial& trial, const std::string& group_path) {
    DROVER_CHECK(remove_container_group(group_path));
    return trial.cleanup();
}

Result<std::string> run_in_foreground(const ContainerTrial& trial, const std::string& group_path) {
    sdk::TaskConfig task;
    task.id = trial.task_id;
    task.name = "trial";
    task.alloc_dir = join_path(trial.dir, "alloc");
    task.msgpack_driver_config = isolation_task_schema().encode(IsolationTaskConfig());
    DROVER_CHECK(make_dirs(task.shared_alloc_dir(), 0755));
    for (const char* dir : {"local", "secrets", "tmp"})
        DROVER_CHECK(make_dirs(join_path(task.task_dir(), dir), 0755));
    DROVER_TRY(sdk::ProcessSpec spec, trial.prepare(task, group_path));
    DROVER_CHECK(cgroup::Cgroup::create(spec.cgroup, spec.limits));
    std::erase(spec.args, "--detach");
    spec.args.insert(spec.args.begin(), spec.command);
    DROVER_TRY(const auto done, run_command(spec.args, {.timeout_ns = kTrialNs, .environment = &spec.env}));
    if (done.exit_code == 0) return done.both();
    return explain_launch(make_error(Code::FailedPrecondition, "{}: exited with code {}: {}",
                                     join(trial.command, " "), done.exit_code, trim(done.both())),
                          trial.dir);
}

}  // namespace

std::string trial_task_id(const std::string& driver, const std::string& state_dir,
                          const std::string& cgroup_parent) {
    // Other agents and drivers may run theirs below the same cgroup. Agents in containers have equal paths.
    const std::string agent = state_dir + ":" + cgroup_parent;
    return fmt::format("trial-{}-{:016x}", driver, fnv64(agent.data(), agent.size()));
}

bool is_inconclusive(const Error& error) {
    return error.code() == Code::DeadlineExceeded || error.code() == Code::ResourceExhausted;
}

Result<std::string> run_trial(const ContainerTrial& trial) {
    // On cgroup v1, the runtime creates the group's ancestors in every hierarchy, and each later task would
    // then need a group in all of them. So this one is at the top there.
    const std::string group_path = cgroup::mounted().version == cgroup::Version::V1
                                       ? sdk::task_dir_name(trial.task_id)
                                       : trial.task_cgroup;
    DROVER_CHECK(remove_trial(trial, group_path));
    auto output = run_in_foreground(trial, group_path);
    if (const Status removed = remove_trial(trial, group_path); !removed)
        log::warn("runtime", "cannot clean up",
                  {{"task", trial.task_id}, {"error", removed.error().message()}});
    return output;
}

Result<std::string> file_identity(const std::string& path) {
    struct stat info {};
    if (::stat(path.c_str(), &info) != 0) return Error::from_errno(path);
    return fmt::format("{} {} {}", path, info.st_ino, info.st_mtime);
}

Status BackgroundTrial::check(const std::string& identity, std::function<Status()> trial,
                              std::function<void()> finished_late) {
    std::unique_lock lock(mutex_);
    const bool repeats = !std::exchange(unreported_, false) && !result_;
    if (!running_ && (identity != identity_ || repeats)) {
        thread_ = std::jthread([this, run = std::move(trial), notify = std::move(finished_late)] {
            if (finish(sdk::guarded("the trial container", "", run))) notify();
        });
        identity_ = identity;
        running_ = true;
        wait_until_ = std::chrono::steady_clock::now() + wait_;
    }
    finished_.wait_until(lock, wait_until_, [this] { return !running_; });
    return result_;
}

bool BackgroundTrial::finish(Status result) {
    const std::lock_guard lock(mutex_);
    if (!result && is_inconclusive(result.error()))
        log::warn("runtime", "the trial container gave no result", {{"error", result.error().message()}});
    else
        result_ = std::move(result);
    running_ = false;
    unreported_ = std::chrono::steady_clock::now() >= wait_until_;
    finished_.notify_all();
    return unreported_;
}

}  // namespace drover::drivers::oci
