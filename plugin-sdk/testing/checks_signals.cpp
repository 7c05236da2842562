// SPDX-License-Identifier: Apache-2.0
// Checks that signals arrive in the task, and that a stop leaves it its grace period.
#include "drover/signals.h"
#include "plugin-sdk/testing/probe_run.h"

namespace drover::sdk::testing {
namespace {

constexpr int64_t kGracePeriodNs = 3 * kSecond;

template <Verdict (*Body)(Bench&, ProbeRun&, const std::string& task_id)>
Verdict with_running_task(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!sample.capabilities.send_signals) return skipped("send_signals is not declared");
    ProbeRun run(bench, sample);
    if (Verdict started = run.start(); started.outcome != Outcome::Pass) return started;
    return Body(bench, run, sample.task.id);
}

// Skips unless the probe is the process that should get the task's signals.
Verdict probe_gets_signals(const ProbeRun& run) {
    if (!run.seen().task.report) return not_asked();
    if (run.is_main_process()) return {};
    return skipped("not proven: a shell may receive the signals; write `exec sleep` in the running task");
}

// Waits until the probe reports the signal, while `wait` shows whether the task has ended.
Verdict expect_arrival(ProbeRun& run, TaskWait& wait, const std::string& signal, std::string_view rpc) {
    DROVER_TRY(const int number, parse_signal(signal));
    const auto has_arrived = [&] { return run.task_report().value(probe::kSignal, std::to_string(number)); };
    eventually([&] { return has_arrived() || wait.answered(); });
    if (wait.answered()) {
        DROVER_TRY(const ExitResult exit, wait.result().context("WaitTask"));
        return failed("{}: expected the task to handle {} and keep running, found that it ended with code {}",
                      rpc, signal, exit.exit_code);
    }
    if (!has_arrived()) return failed("{}: expected {} to arrive in the task, found it missing", rpc, signal);
    return {};
}

Verdict send_and_expect(Bench& bench, ProbeRun& run, const std::string& id, const std::string& signal,
                        std::string_view rpc) {
    DROVER_TRY(PluginProcess * plugin, bench.running());
    const auto wait = plugin->begin_wait(id, kHour);
    DROVER_CHECK(plugin->signal_task(id, signal).context(fmt::format("{} {}", rpc, signal)));
    return expect_arrival(run, *wait, signal, rpc);
}

Verdict catchable_signals_arrive(Bench& bench, ProbeRun& run, const std::string& id) {
    if (Verdict able = probe_gets_signals(run); able.outcome != Outcome::Pass) return able;
    for (const char* signal : {"SIGHUP", "SIGINT", "SIGUSR1"})
        if (Verdict sent = send_and_expect(bench, run, id, signal, "SignalTask");
            sent.outcome != Outcome::Pass)
            return sent;
    DROVER_CHECK(run.recover());
    return send_and_expect(bench, run, id, "SIGTERM", "SignalTask after RecoverTask");
}

Verdict check_signal_delivery(Bench& bench, ProbeRun& run, const std::string& id) {
    Verdict verdict = catchable_signals_arrive(bench, run, id);
    if (verdict.outcome == Outcome::Fail) return verdict;
    // SIGKILL has the same effect on every program, so it needs no probe.
    DROVER_TRY(PluginProcess * plugin, bench.running());
    const auto wait = plugin->begin_wait(id, kHour);
    DROVER_CHECK(plugin->signal_task(id, "SIGKILL").context("SignalTask SIGKILL"));
    if (!eventually([&] { return wait->answered(); }))
        return failed("expected SignalTask with SIGKILL to end the task, found it running");
    return verdict;
}

Verdict check_stop_signal(Bench& bench, ProbeRun& run, const std::string& id) {
    if (Verdict able = probe_gets_signals(run); able.outcome != Outcome::Pass) return able;
    DROVER_TRY(PluginProcess * plugin, bench.running());
    const auto wait = plugin->begin_wait(id, kHour);
    const auto stop = plugin->begin_stop(id, kMinute, "SIGUSR2");
    Verdict arrived = expect_arrival(run, *wait, "SIGUSR2", "StopTask");
    run.release_task();
    if (arrived.outcome != Outcome::Pass) return arrived;
    if (!eventually([&] { return stop->answered() && wait->answered(); }, bench.options().call_timeout_ns))
        return failed("expected StopTask to return when the task exits, found it waiting");
    DROVER_CHECK(stop->result().context("StopTask"));
    DROVER_TRY(const ExitResult exit, wait->result().context("WaitTask"));
    if (exit.exit_code != 0 || exit.signal != 0)
        return failed("expected exit code 0 from a task that exits within its grace period, found {}",
                      exit.exit_code);
    return {};
}

// Tests only a lower bound, which a busy machine cannot break.
Verdict check_grace_period(Bench& bench, ProbeRun& run, const std::string& id) {
    if (Verdict able = probe_gets_signals(run); able.outcome != Outcome::Pass) return able;
    DROVER_TRY(PluginProcess * plugin, bench.running());
    const int64_t begun = mono_now();
    const auto stop = plugin->begin_stop(id, kGracePeriodNs, "");
    // The task's runtime may outlive it, and so delay WaitTask.
    const auto wait = plugin->begin_wait(id, kHour);
    const auto& process = run.seen().task.process;
    const auto has_ended = [&] { return wait->answered() || (process && !Bench::lives(process->pid)); };
    if (!eventually(has_ended, kGracePeriodNs + bench.options().call_timeout_ns))
        return failed("expected SIGKILL to follow the grace period, found the task running");
    // A driver may take the time of its own steps from the period.
    if (const int64_t took = mono_now() - begun; took < kGracePeriodNs * 9 / 10)
        return failed("expected a task that ignores its stop signal to get {}, found it ended after {}",
                      format_duration(kGracePeriodNs), format_duration(took));
    DROVER_CHECK(stop->result().context("StopTask"));
    if (!eventually([&] { return run.task_report().has(probe::kSignal); }))
        return failed("StopTask without a signal: expected a default one to arrive in the task, found none");
    return {};
}

}  // namespace

const std::vector<Check>& signal_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"runtime/signals", "SignalTask reaches the task, also after RecoverTask", Driver, Tasks,
         with_running_task<check_signal_delivery>},
        {"runtime/stop-signal", "StopTask's signal reaches the task, which can then exit by itself", Driver,
         Tasks, with_running_task<check_stop_signal>},
        {"runtime/grace-period", "StopTask kills the task no sooner than at the timeout", Driver, Tasks,
         with_running_task<check_grace_period>},
    };
    return table;
}

}  // namespace drover::sdk::testing
