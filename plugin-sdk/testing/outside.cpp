// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/outside.h"

#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/strings.h"
#include "drover/exec_process.h"

namespace drover::sdk::testing {
namespace {

Result<ExecOutput> run_outside_command(const Bench& bench, const std::string& command,
                                       const std::string& task_id) {
    ExecProgram program;
    program.command = "/bin/sh";
    program.args = {"-c", command};
    program.work_dir = ".";
    for (char** entry = ::environ; *entry; ++entry) program.env.emplace_back(*entry);
    program.env.push_back(fmt::format("{}={}", kTaskIdVariable, task_id));
    // A server that the command starts must not become our child, or it would count as leaked and be killed.
    ::prctl(PR_SET_CHILD_SUBREAPER, 0);
    auto output = run_exec_captured(program, bench.options().call_timeout_ns);
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
    return output;
}

Status run_outside_step(const Bench& bench, const std::string& name, const std::string& command,
                        const std::string& task_id) {
    DROVER_TRY(const ExecOutput output,
               run_outside_command(bench, command, task_id).context("outside." + name));
    if (output.exit.successful()) return {};
    return make_error(Code::Internal, "outside.{}: the command exited with code {}: {:?}", name,
                      output.exit.exit_code, trim(output.stderr_bytes).substr(0, 200));
}

}  // namespace

Verdict Outage::configured(const Bench& bench, Kind kind) {
    const SuiteOutside& outside = bench.config().outside;
    if (!(kind == Pause ? outside.pause : outside.disconnect).empty()) return {};
    return skipped("if the plugin calls another system, set {} in the outside block of -config",
                   kind == Pause ? "pause and resume" : "disconnect and reconnect");
}

Status Outage::begin() {
    const SuiteOutside& outside = bench_.config().outside;
    active_ = true;  // a command that fails may have had an effect
    return kind_ == Pause ? run_outside_step(bench_, "pause", outside.pause, task_id_)
                          : run_outside_step(bench_, "disconnect", outside.disconnect, task_id_);
}

Status Outage::end() {
    const SuiteOutside& outside = bench_.config().outside;
    if (!std::exchange(active_, false)) return {};
    return kind_ == Pause ? run_outside_step(bench_, "resume", outside.resume, task_id_)
                          : run_outside_step(bench_, "reconnect", outside.reconnect, task_id_);
}

bool is_retryable(Bench& bench, const Error& error) {
    if (error.retry() == Retry::Yes) return true;
    const auto plugin = bench.running();
    return !answered(error) && plugin && (*plugin)->info();
}

Status with_retries(Bench& bench, const std::function<Status()>& call) {
    const int64_t deadline = mono_now() + bench.options().call_timeout_ns;
    for (;; ::usleep(100 * kMillisecond / kMicrosecond)) {
        Status status = call();
        if (status || !is_retryable(bench, status.error()) || bench.stopped() || mono_now() > deadline)
            return status;
    }
}

TaskHandle handle_with_id_only(const TaskConfig& task) {
    TaskHandle handle;
    handle.config.id = task.id;
    return handle;
}

Result<int64_t> count_copies(Bench& bench, const SampleTask& sample) {
    const std::string& command = bench.config().outside.count;
    if (command.empty()) return sample.processes().empty() ? 0 : 1;
    DROVER_TRY(const auto output,
               run_outside_command(bench, command, sample.task.id).context("outside.count"));
    // The exit code is ignored, because `grep -c` fails when it prints 0.
    if (const auto count = parse_int(trim(output.stdout_bytes)); count && *count >= 0) return *count;
    return make_error(Code::Internal, "outside.count: expected a number on stdout, found {:?}; stderr: {:?}",
                      output.stdout_bytes.substr(0, 80), trim(output.stderr_bytes).substr(0, 200));
}

Verdict copies_are_visible(Bench& bench) {
    std::optional<Verdict>& known = bench.findings().copies_visible;
    if (known) return *known;
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_CHECK(plugin->start_task(sample.task).context("StartTask"));
    const bool has_command = !bench.config().outside.count.empty();
    Result<int64_t> copies = 0;
    eventually([&] { return (copies = count_copies(bench, sample)).value_or(1) > 0; },
               has_command ? 5 * kSecond : kSecond);
    DROVER_CHECK(bench.forget(sample.task.id));
    if (copies && *copies == 1) return *(known = Verdict());
    if (!has_command)
        return *(known = skipped("the task has no process on this machine: set count in the outside block"));
    known = skipped("outside.count does not work: see above");
    return copies ? failed("outside.count: expected 1 for a running task, found {}", *copies)
                  : copies.error();
}

Verdict expect_no_copy(Bench& bench, const SampleTask& sample, std::string_view after) {
    Result<int64_t> copies = 0;
    if (eventually([&] { return (copies = count_copies(bench, sample)).value_or(1) == 0; }, 2 * kSecond))
        return {};
    DROVER_CHECK(copies);
    // Other checks would report these as leaked.
    for (const pid_t pid : sample.processes()) ::kill(pid, SIGKILL);
    return failed("expected no copy of task {} after {}, found {}", sample.task.id, after, *copies);
}

Verdict destroy_leaves_no_copy(Bench& bench, const SampleTask& sample, std::string_view after) {
    DROVER_TRY(PluginProcess * plugin, bench.running());
    const Status destroyed = with_retries(bench, [&] { return plugin->destroy_task(sample.task.id, true); });
    if (!destroyed && (destroyed.error().retry() == Retry::Yes || !answered(destroyed.error())))
        return failed("DestroyTask after {} keeps failing: {}", after, destroyed.error().message());
    // Nomad's drivers return an error for an unknown task, so only the count decides.
    return expect_no_copy(bench, sample,
                          fmt::format("{} and DestroyTask{}", after,
                                      destroyed ? "" : " (" + destroyed.error().message() + ")"));
}

}  // namespace drover::sdk::testing
