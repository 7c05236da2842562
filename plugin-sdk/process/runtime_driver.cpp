// SPDX-License-Identifier: Apache-2.0
#include "drover/runtime_driver.h"

#include <algorithm>

#include "base/clock.h"
#include "base/directory.h"
#include "base/disk_usage.h"
#include "base/files.h"
#include "base/log.h"
#include "base/search_path.h"
#include "cgroup/controllers.h"
#include "drover/users.h"
#include "plugin-sdk/process/exec_capture.h"
#include "plugin-sdk/process/init_client.h"
#include "plugin-sdk/process/sandbox_files.h"

namespace drover::sdk {
namespace {

constexpr uint32_t kDefaultPayloadId = 65'534;
constexpr uint64_t kSandboxProcessesMax = 16'384;
constexpr int64_t kPayloadStartNs = kMinute;
constexpr uint64_t kRuntimeLogBytesMax = 1 << 20;

Status check_image_dir(const std::string& image_dir) {
    if (!image_dir.starts_with('/'))
        return Error(Code::FailedPrecondition,
                     "set image_dir in the plugin's configuration to the absolute path of your images");
    DROVER_CHECK(Directory::open(image_dir + "/").context("image_dir"));
    return {};
}

Error runtime_failure(const ProcessStatus& status, const std::string& log_file) {
    const std::string log = read_file(log_file, kRuntimeLogBytesMax).value_or("");
    std::string reason = log.empty() ? "see the task's stderr" : log.substr(0, log.find('\n'));
    if (status.oom_killed) reason = "it ran out of memory; raise the task's limit";
    return make_error(Code::Internal, "the runtime exited with code {} before the task started: {}",
                      exit_result(status).exit_code, reason);
}

}  // namespace

Result<std::string> find_image_dir(const std::string& image_dir, const std::string& name) {
    DROVER_CHECK(check_image_dir(image_dir));
    const auto is_plain = [](unsigned char c) { return std::isgraph(c) && c != '/'; };
    if (name.empty() || name.starts_with('.') || !std::ranges::all_of(name, is_plain))
        return make_error(Code::InvalidArgument, "image: expected a name in {}, found {:?}", image_dir, name);
    return join_path(image_dir, name);
}

Capabilities RuntimeDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = FsIsolation::Image,
            .network_modes = {NetworkMode::Host, NetworkMode::Group},
            .host_users = true};
}

Status RuntimeDriver::check_host(const std::string& image_dir) const {
    DROVER_CHECK(check_image_dir(image_dir));
    if (task_cgroup("").empty())
        return Error(Code::FailedPrecondition,
                     "the agent runs without cgroups; mount /sys/fs/cgroup read-write");
    DROVER_CHECK(cgroup::require_resource_controllers());
    return SandboxFiles::check_support(state_dir());
}

Result<ProcessSpec> RuntimeDriver::prepare(const TaskConfig& task) {
    // The task's writable layer is outside the allocation's disk.
    if (task.isolation > Isolation::Baseline)
        return make_error(Code::Unimplemented, "a RuntimeDriver cannot enforce {}; declare baseline",
                          isolation_name(task.isolation));
    DROVER_TRY(Payload job, payload(task));
    if (!job.user && !task.user.empty()) {
        DROVER_TRY(job.user, task_user(task));
    }
    if (!job.user) job.user = {kDefaultPayloadId, kDefaultPayloadId, {}};
    DROVER_TRY(const std::string init_program, shim_path());
    DROVER_TRY(const Sandbox sandbox, SandboxFiles(state_dir(), task.id).create(task, job, init_program));

    ProcessSpec runtime = process_spec(task);
    runtime.env = {fmt::format("PATH={}", kDefaultPath)};
    runtime.user.emplace();
    runtime.work_dir = sandbox.dir;
    if (std::ranges::count(cgroup::mounted().controllers(), "pids") > 0)
        runtime.limits.pids_max = kSandboxProcessesMax;
    DROVER_CHECK(prepare_runtime(task, sandbox, runtime));
    return runtime;
}

Result<StartedTask> RuntimeDriver::start_task(const TaskConfig& config) {
    DROVER_TRY(auto started, ProcessDriver::start_task(config));
    const Status running = await_payload(config.id);
    if (running) return started;
    if (const Status destroyed = destroy_task(config.id, Force::Yes); !destroyed)
        log::warn(name(), "cannot clean up", {{"task", config.id}, {"error", destroyed.error().message()}});
    return running.error();
}

Status RuntimeDriver::recover_task(const TaskHandle& handle) {
    DROVER_CHECK(ProcessDriver::recover_task(handle));
    const bool start_was_interrupted =
        handle.driver_state.empty() && InitClient(SandboxFiles(state_dir(), handle.config.id)).exists();
    return start_was_interrupted ? await_payload(handle.config.id) : Status();
}

Status RuntimeDriver::await_payload(const std::string& task_id) {
    DROVER_TRY(const auto runtime, process_task(task_id));
    const SandboxFiles files(state_dir(), task_id);
    for (const int64_t deadline = mono_now() + kPayloadStartNs; mono_now() < deadline;) {
        // In this order, so that a command that ends at once still counts as started.
        const auto ended = runtime->wait(5 * kMillisecond);
        if (auto result = InitClient(files).start_result()) return *result;
        if (ended) return runtime_failure(*ended, files.paths().log_file);
        DROVER_CHECK(current_call().check());
    }
    return recoverable_error("the runtime did not start the task within a minute; see the task's stderr");
}

Status RuntimeDriver::wait_task(const std::string& task_id, ExitCallback done) {
    const InitClient init(SandboxFiles(state_dir(), task_id));
    return ProcessDriver::wait_task(
        task_id, [init, done = std::move(done)](const ExitResult& exit) { done(init.command_exit(exit)); });
}

Result<TaskStatus> RuntimeDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(TaskStatus status, ProcessDriver::inspect_task(task_id));
    if (status.state == TaskState::Exited)
        status.exit = InitClient(SandboxFiles(state_dir(), task_id)).command_exit(status.exit);
    return status;
}

Result<TaskStorage> RuntimeDriver::task_storage(const std::string& task_id) {
    DROVER_TRY(const auto deleted, ProcessDriver::task_storage(task_id));
    const auto stored = tree_usage(SandboxFiles(state_dir(), task_id).dir());
    return TaskStorage{deleted.bytes + stored.bytes, deleted.inodes + stored.inodes};
}

Status RuntimeDriver::deliver_signal(const ProcessTask& task, int number, SignalTarget target) {
    const InitClient init(SandboxFiles(state_dir(), task.id()));
    return init.exists() ? init.signal(task, number, target)
                         : ProcessDriver::deliver_signal(task, number, target);
}

Result<ExecOutput> RuntimeDriver::exec_task(const std::string& task_id,
                                            const std::vector<std::string>& command, int64_t timeout_ns) {
    return capture_exec(command.empty() ? "" : command.front(), timeout_ns, kExecOutputBytesMax,
                        [&](ExecStream& stream) { return exec_task_streaming(task_id, {command}, stream); });
}

Result<ExitResult> RuntimeDriver::exec_task_streaming(const std::string& task_id, const ExecRequest& request,
                                                      ExecStream& stream) {
    DROVER_TRY(const auto runtime, process_task(task_id));
    return InitClient(SandboxFiles(state_dir(), task_id)).exec(*runtime, request, stream);
}

Status RuntimeDriver::cleanup_runtime(const Sandbox& /*sandbox*/) {
    return {};
}

Status RuntimeDriver::cleanup(const std::string& task_id) {
    const SandboxFiles files(state_dir(), task_id);
    Status cleaned = cleanup_runtime(files.paths());
    DROVER_CHECK(files.remove());
    return cleaned;
}

}  // namespace drover::sdk
