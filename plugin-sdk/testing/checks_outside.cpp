// SPDX-License-Identifier: Apache-2.0
// Checks a driver while the system that runs its tasks is unreachable or hangs.
#include "plugin-sdk/testing/outside.h"

namespace drover::sdk::testing {
namespace {

Verdict outage_is_checkable(Bench& bench, Outage::Kind kind) {
    const Verdict configured = Outage::configured(bench, kind);
    return configured.outcome == Outcome::Pass ? copies_are_visible(bench) : configured;
}

Status ok_or_retryable(Bench& bench, std::string_view rpc, const Status& status) {
    if (status || is_retryable(bench, status.error())) return {};
    return make_error(Code::Internal,
                      "{} while the system is unreachable: expected a retryable error, found {}: {}", rpc,
                      code_name(status.error().code()), status.error().message());
}

// Fails if the driver reports an exit, which would make the agent start a second copy.
Status no_exit_during_outage(PluginProcess& plugin, const std::string& task_id) {
    const auto wait = plugin.begin_wait(task_id, kMinute);
    if (!eventually([&] { return wait->answered(); }, 2 * kHoldNs)) return {};
    const auto exit = wait->result();
    return make_error(Code::Internal,
                      "WaitTask while the system is unreachable: expected no response, found {}",
                      exit ? fmt::format("exit code {}, error {:?}", exit->exit_code, exit->error)
                           : exit.error().message());
}

Verdict check_recover_in_outage(Bench& bench) {
    if (Verdict can = outage_is_checkable(bench, Outage::Disconnect); can.outcome != Outcome::Pass)
        return can;
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(const StartedTask started, plugin->start_task(sample.task).context("StartTask"));
    Outage outage(bench, Outage::Disconnect, sample.task.id);
    DROVER_CHECK(outage.begin());
    DROVER_CHECK(no_exit_during_outage(*plugin, sample.task.id));
    DROVER_TRY(plugin, bench.relaunch_after_kill());
    const auto recover = [&] { return plugin->recover_task(started.handle); };
    DROVER_CHECK(ok_or_retryable(bench, "RecoverTask", recover()));
    DROVER_CHECK(outage.end());
    DROVER_CHECK(with_retries(bench, recover).context("RecoverTask after the outage"));
    DROVER_TRY(const TaskStatus status,
               plugin->inspect_task(sample.task.id).context("InspectTask after the outage"));
    DROVER_TRY(const int64_t copies, count_copies(bench, sample));
    if (status.state != TaskState::Running || copies != 1)
        return failed("after the outage: expected one running copy, found {}, reported as {}", copies,
                      status.state == TaskState::Running ? "running" : "not running");
    return destroy_leaves_no_copy(bench, sample, "an outage");
}

Verdict check_destroy_in_outage(Bench& bench) {
    if (Verdict can = outage_is_checkable(bench, Outage::Disconnect); can.outcome != Outcome::Pass)
        return can;
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_CHECK(plugin->start_task(sample.task).context("StartTask"));
    Outage outage(bench, Outage::Disconnect, sample.task.id);
    DROVER_CHECK(outage.begin());
    const Status destroyed = plugin->destroy_task(sample.task.id, true);
    DROVER_CHECK(ok_or_retryable(bench, "DestroyTask", destroyed));
    DROVER_CHECK(outage.end());
    if (destroyed)
        return expect_no_copy(bench, sample, "DestroyTask returned OK while the system was unreachable");
    DROVER_CHECK(bench.relaunch_after_kill());  // what is left to do must have been stored
    return destroy_leaves_no_copy(bench, sample, "an outage, a crash");
}

// The system receives a submission, but its response never reaches the driver.
template <bool Crash>
Verdict check_lost_submission(Bench& bench) {
    if (Verdict can = outage_is_checkable(bench, Outage::Pause); can.outcome != Outcome::Pass) return can;
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    Outage pause(bench, Outage::Pause, sample.task.id);
    DROVER_CHECK(pause.begin());
    const auto start = plugin->begin_start(sample.task, bench.options().call_timeout_ns);
    if (Crash) {
        eventually([&] { return start->answered(); }, kHoldNs);
        bench.drop();
    }
    if (start->result()) return skipped("StartTask does not wait for a paused system");
    DROVER_CHECK(pause.end());
    // Lets the system process the submission, so that a driver is not blamed for the order of its requests.
    eventually([&] { return count_copies(bench, sample).value_or(0) > 0; }, kHoldNs);
    const std::string_view cause = Crash ? "a crash in StartTask" : "StartTask timed out";
    DROVER_TRY(plugin, bench.plugin());
    if (Outage::configured(bench, Outage::Disconnect).outcome == Outcome::Pass) {
        Outage outage(bench, Outage::Disconnect, sample.task.id);
        DROVER_CHECK(outage.begin());
        const Status destroyed = plugin->destroy_task(sample.task.id, true);
        const bool final = destroyed || !is_retryable(bench, destroyed.error());
        DROVER_CHECK(outage.end());
        if (final)
            return expect_no_copy(
                bench, sample, fmt::format("{} and DestroyTask gave no retryable error in an outage", cause));
    }
    return destroy_leaves_no_copy(bench, sample, cause);
}

Verdict check_stop_during_blocked_start(Bench& bench) {
    if (Verdict can = outage_is_checkable(bench, Outage::Pause); can.outcome != Outcome::Pass) return can;
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    Outage pause(bench, Outage::Pause, sample.task.id);
    DROVER_CHECK(pause.begin());
    const auto start = plugin->begin_start(sample.task);
    if (eventually([&] { return start->answered(); }, kHoldNs))
        return skipped("StartTask does not wait for a paused system");
    const auto stop = plugin->begin_stop(sample.task.id, 0, "");
    eventually([&] { return start->answered(); }, kHoldNs);
    DROVER_CHECK(pause.end());
    const bool started = start->result().has_value();
    const Status stopped = stop->result();
    if (!stopped && !answered(stopped.error()))
        return Error(stopped.error()).context("StopTask during StartTask");
    if (started) {
        const auto wait = plugin->begin_wait(sample.task.id, kMinute);
        if (!eventually([&] { return wait->answered(); }, 2 * kSecond))
            return failed("expected StartTask to fail or the task to end after StopTask, found it running");
    }
    return destroy_leaves_no_copy(bench, sample, "a stop during StartTask");
}

Verdict check_blocked_task(Bench& bench) {
    if (bench.config().outside.pause.find(kTaskIdVariable) == std::string::npos)
        return skipped("needs an outside.pause that uses ${} to block the calls for one task",
                       kTaskIdVariable);
    DROVER_TRY(const StartedTask blocked, bench.start(*bench.config().running));
    DROVER_TRY(const StartedTask other, bench.start(*bench.config().running));
    const std::string& id = other.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    Outage pause(bench, Outage::Pause, blocked.handle.config.id);
    DROVER_CHECK(pause.begin());
    DROVER_CHECK(no_exit_during_outage(*plugin, blocked.handle.config.id));  // its next poll is now blocked
    DROVER_TRY(const StartedTask ending, bench.start(*bench.config().ending));
    DROVER_CHECK(plugin->wait_task(ending.handle.config.id, bench.options().call_timeout_ns)
                     .context("WaitTask while the calls for another task hang"));
    DROVER_CHECK(plugin->stop_task(id, 0, "").context("StopTask while the calls for another task hang"));
    DROVER_CHECK(pause.end());
    return {};
}

Verdict check_health_in_outage(Bench& bench) {
    if (Verdict can = Outage::configured(bench, Outage::Disconnect); can.outcome != Outcome::Pass) return can;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const auto stream = plugin->open_fingerprint(0);
    const auto await = [&](bool healthy, std::string_view when) -> Result<Fingerprint> {
        const int64_t deadline = mono_now() + health_change_ns(bench);
        while (eventually([&] { return stream->answered() || bench.stopped(); }, deadline - mono_now()) &&
               !bench.stopped()) {
            DROVER_TRY(Fingerprint found, stream->result().context(fmt::format("Fingerprint {}", when)));
            if ((found.health == Health::Healthy && found.error.empty()) == healthy) return found;
        }
        return make_error(Code::DeadlineExceeded,
                          "Fingerprint {}: expected a message that the driver is {}, found none", when,
                          healthy ? "healthy" : "not healthy");
    };
    DROVER_CHECK(await(true, "before the outage"));
    Outage outage(bench, Outage::Disconnect);
    DROVER_CHECK(outage.begin());
    DROVER_TRY(const Fingerprint during, await(false, "while the system is unreachable"));
    if (during.description.empty() && during.error.empty())
        return failed("the driver is not healthy: expected a reason in health_description, found none");
    DROVER_CHECK(outage.end());
    DROVER_CHECK(await(true, "after the outage"));
    return {};
}

}  // namespace

const std::vector<Check>& outside_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"outside/recover", "An unreachable task is neither reported as exited nor as unknown", Driver, Tasks,
         check_recover_in_outage},
        {"outside/destroy", "DestroyTask fails as retryable in an outage, and succeeds after it", Driver,
         Tasks, check_destroy_in_outage},
        {"outside/start-timeout", "A submission that timed out leaves no copy after DestroyTask", Driver,
         Tasks, check_lost_submission<false>},
        {"outside/start-crash", "A submission that a crash interrupted leaves no copy after DestroyTask",
         Driver, Tasks, check_lost_submission<true>},
        {"outside/start-stop", "A task that is stopped while its start waits does not keep running", Driver,
         Tasks, check_stop_during_blocked_start},
        {"outside/blocked-task", "A task whose calls hang delays no other task", Driver, Tasks,
         check_blocked_task},
        {"outside/health", "The fingerprint reports an outage, its reason and its end", Driver, Plugin,
         check_health_in_outage},
    };
    return table;
}

}  // namespace drover::sdk::testing
