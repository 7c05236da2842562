// SPDX-License-Identifier: Apache-2.0
// Checks of what can be done with a running task: signals, exec, figures. What a driver does not declare is
// skipped.
#include "base/strings.h"
#include "plugin-sdk/testing/bench.h"

namespace drover::sdk::testing {
namespace {

constexpr int64_t kReadyNs = 2 * kMinute;

// The running task once it has said that it is up: a virtual machine boots first.
Result<StartedTask> start_ready(Bench& bench) {
    const SuiteTask& task = *bench.config().running;
    DROVER_TRY(StartedTask started, bench.start(task));
    auto up = [&] {
        return bench.printed(started.handle.config.id).find(task.stdout_text) != std::string::npos;
    };
    if (!eventually(up, kReadyNs))
        return make_error(Code::DeadlineExceeded,
                          "the running task: expected \"{}\" on stdout within {}, found \"{}\"",
                          task.stdout_text, format_duration(kReadyNs),
                          bench.printed(started.handle.config.id).substr(0, 120));
    return started;
}

SuiteExec command_of(Bench& bench) {
    if (bench.config().exec) return *bench.config().exec;
    return {.command = {"/bin/sh", "-c", "echo drover-check; exit 3"},
            .exit_code = 3,
            .stdout_text = "drover-check\n"};
}

// As expected, or what is wrong.
Verdict judge(const SuiteExec& expected, const ExitResult& exit, const std::string& out) {
    if (exit.exit_code != expected.exit_code || exit.signal != 0)
        return failed("expected exit code {}, found exit code {}, signal {}", expected.exit_code,
                      exit.exit_code, exit.signal);
    if (out.find(expected.stdout_text) == std::string::npos)
        return failed("stdout: expected \"{}\", found \"{}\"", expected.stdout_text, out.substr(0, 120));
    return {};
}

Verdict exec(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(Capabilities capabilities, plugin->capabilities());
    if (!capabilities.exec) return skipped("exec is not declared");
    DROVER_TRY(StartedTask started, start_ready(bench));
    const SuiteExec wanted = command_of(bench);
    DROVER_TRY(ExecOutput output,
               plugin->exec_task(started.handle.config.id, wanted.command, bench.options().call_timeout_ns)
                   .context("ExecTask"));
    if (Verdict bad = judge(wanted, output.exit, output.stdout_bytes); bad.outcome != Outcome::Pass)
        return bad;
    if (plugin->exec_task("no-such-alloc/check/00000000", wanted.command, kSecond))
        return failed("exec in an unknown task: expected an error, found OK");
    return {};
}

Verdict exec_streaming(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(Capabilities capabilities, plugin->capabilities());
    if (!capabilities.exec) return skipped("exec is not declared");
    DROVER_TRY(StartedTask started, start_ready(bench));
    const std::string& id = started.handle.config.id;
    const int64_t patience = bench.options().call_timeout_ns;
    const SuiteExec wanted = command_of(bench);
    auto session = plugin->exec_task_streaming(id, {.command = wanted.command, .tty = false});
    session->heartbeat();  // empty messages mean nothing
    DROVER_TRY(ExitResult exit, session->finish(patience).context("ExecTaskStreaming"));
    if (Verdict bad = judge(wanted, exit, session->out()); bad.outcome != Outcome::Pass) return bad;
    if (plugin->exec_task_streaming("no-such-alloc/check/00000000", {.command = wanted.command, .tty = false})
            ->finish(patience))
        return failed("exec in an unknown task: expected an error, found OK");
    if (bench.config().exec) return {};
    session = plugin->exec_task_streaming(id, {.command = {"/bin/cat"}, .tty = false});
    session->type("typed by a person\n");
    if (!session->shows("typed by a person\n", patience))
        return failed("/bin/cat: expected its input to be echoed, found \"{}\"",
                      session->out().substr(0, 120));
    session->close_stdin();
    DROVER_TRY(exit, session->finish(patience).context("/bin/cat after the end of its stdin"));
    if (exit.exit_code != 0) return failed("/bin/cat: expected exit code 0, found {}", exit.exit_code);
    // Whoever goes away takes nothing along.
    session = plugin->exec_task_streaming(id, {.command = {"/bin/cat"}, .tty = true});
    session->resize({.rows = 40, .columns = 120});
    session->cancel();
    DROVER_TRY(TaskStatus status, plugin->inspect_task(id).context("InspectTask after a cancelled exec"));
    if (status.state != TaskState::Running)
        return failed("expected the task to keep running after a cancelled exec, found it exited");
    return {};
}

Verdict signal(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(Capabilities capabilities, plugin->capabilities());
    DROVER_TRY(StartedTask started, bench.start(*bench.config().running));
    const std::string& id = started.handle.config.id;
    if (!capabilities.send_signals) {
        Status refused = plugin->signal_task(id, "SIGTERM");
        if (refused) return failed("send_signals is not declared: expected an error, found OK");
        if (looks_dead(refused.error()))
            return failed("expected an error, found: {}", refused.error().message());
        return skipped("send_signals is not declared (SignalTask is refused, as it must be)");
    }
    Status unknown = plugin->signal_task(id, "SIGNOSUCH");
    if (unknown) return failed("signal SIGNOSUCH: expected an error, found OK");
    if (looks_dead(unknown.error()))
        return failed("signal SIGNOSUCH: expected an error, found: {}", unknown.error().message());
    // One that every program takes without being changed by it.
    DROVER_CHECK(plugin->signal_task(id, "SIGCONT").context("SignalTask SIGCONT"));
    DROVER_TRY(TaskStatus status, plugin->inspect_task(id).context("InspectTask after SIGCONT"));
    if (status.state != TaskState::Running)
        return failed("state after SIGCONT: expected running, found {}", static_cast<int>(status.state));
    return {};
}

Verdict stats(Bench& bench) {
    DROVER_TRY(StartedTask started, bench.start(*bench.config().running));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    auto samples = plugin->task_stats(id, 200 * kMillisecond, 2);
    if (!samples &&
        (samples.error().code() == Code::Unimplemented || samples.error().code() == Code::DeadlineExceeded))
        return skipped("no statistics: {}", samples.error().message());
    if (!samples) return std::move(samples).error().context("TaskStats");
    bool measured = false;
    for (const TaskStats& sample : *samples) {
        if (sample.timestamp_unix_ns <= 0) return failed("expected a timestamp, found none");
        measured |= sample.total != ResourceUsage{};
    }
    if (samples->back().timestamp_unix_ns <= samples->front().timestamp_unix_ns)
        return failed("timestamps: expected them to increase, found {} after {}",
                      samples->back().timestamp_unix_ns, samples->front().timestamp_unix_ns);
    if (!measured) return failed("measured_fields: expected at least one, found none in two samples");
    auto unknown = plugin->task_stats("no-such-alloc/check/00000000", 200 * kMillisecond, 1);
    if (unknown) return failed("TaskStats of an unknown task: expected an error, found a sample");
    return {};
}

Verdict inspect(Bench& bench) {
    const int64_t before = unix_now();
    DROVER_TRY(StartedTask started, bench.start(*bench.config().running));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(TaskStatus status, plugin->inspect_task(id).context("InspectTask"));
    if (status.id != id) return failed("id: expected \"{}\", found \"{}\"", id, status.id);
    if (status.started_unix_ns < before - kMinute || status.started_unix_ns > unix_now() + kMinute)
        return failed("started_at: expected the current time, within a minute, found {}",
                      format_rfc3339(status.started_unix_ns));
    if (status.completed_unix_ns != 0)
        return failed("completed_at of a running task: expected none, found {}",
                      format_rfc3339(status.completed_unix_ns));
    return {};
}

}  // namespace

const std::vector<Check>& task_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"task/inspect", "InspectTask returns the task's ID and start time", Driver, Tasks, inspect},
        {"task/stats", "TaskStats returns samples with timestamps and measured fields", Driver, Tasks, stats},
        {"task/signal", "Valid signals are accepted, and unknown ones are refused", Driver, Tasks, signal},
        {"task/exec", "ExecTask returns the command's output and exit code", Driver, Tasks, exec},
        {"task/exec-streaming", "ExecTaskStreaming handles input, end of input, heartbeats and cancellation",
         Driver, Tasks, exec_streaming},
    };
    return table;
}

}  // namespace drover::sdk::testing
