// SPDX-License-Identifier: Apache-2.0
// Checks that no task is lost, duplicated or delayed when calls overlap or the plugin crashes during one.
#include <algorithm>

#include "base/strings.h"
#include "plugin-sdk/testing/outside.h"
#include "plugin-sdk/testing/streams.h"

namespace drover::sdk::testing {
namespace {

constexpr char kHarmlessSignal[] = "SIGCONT";

// Kills the plugin as soon as the task exists, and discards any handle.
Verdict crash_during_start(Bench& bench, bool start_again) {
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const auto start = plugin->begin_start(sample.task);
    eventually([&] { return start->answered() || count_copies(bench, sample).value_or(0) > 0; }, kMinute);
    if (start->answered()) DROVER_CHECK(start->result().context("StartTask"));
    DROVER_TRY(plugin, bench.relaunch_after_kill());
    // Either call may fail, as long as DestroyTask then finds what is left.
    if (start_again)
        (void)plugin->start_task(sample.task);
    else
        (void)with_retries(bench, [&] { return plugin->recover_task(handle_with_id_only(sample.task)); });
    return destroy_leaves_no_copy(
        bench, sample,
        start_again ? "a crash in StartTask, a second StartTask" : "a crash in StartTask, RecoverTask");
}

Verdict check_crash_during_start(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(const Capabilities declared, plugin->capabilities().context("Capabilities"));
    if (!declared.self_contained && bench.config().outside.count.empty())
        return skipped(
            "self_contained is not declared, and Nomad's drivers need a handle to find a task; "
            "set count in the outside block to check this one");
    Verdict verdict = copies_are_visible(bench);
    for (const bool start_again : {false, true})
        if (verdict.outcome == Outcome::Pass) verdict = crash_during_start(bench, start_again);
    return verdict;
}

Verdict check_stop_during_start(Bench& bench) {
    if (Verdict visible = copies_are_visible(bench); visible.outcome != Outcome::Pass) return visible;
    DROVER_TRY(const SampleTask sample, SampleTask::create(bench));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const auto start = plugin->begin_start(sample.task);
    eventually([&] { return start->answered() || count_copies(bench, sample).value_or(0) > 0; },
               10 * kMillisecond);
    const Status stopped = plugin->stop_task(sample.task.id, 0, "");
    if (!stopped && !answered(stopped.error()))
        return Error(stopped.error()).context("StopTask during StartTask");
    const auto started = start->result();
    if (!started && !answered(started.error()) && !plugin->info())
        return Error(started.error()).context("StartTask during StopTask");
    return destroy_leaves_no_copy(bench, sample, "a stop during StartTask");
}

Verdict check_kill_at_timeout(Bench& bench) {
    DROVER_TRY(const StartedTask started, bench.start(*bench.config().running));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const pid_t pid = bench.task_pid(id);
    DROVER_CHECK(plugin->stop_task(id, 100 * kMillisecond, kHarmlessSignal)
                     .context("StopTask with SIGCONT: expected SIGKILL to follow at the timeout"));
    const auto wait = plugin->begin_wait(id, kMinute);
    if (!eventually([&] { return wait->answered() && (pid <= 0 || !Bench::lives(pid)); }, 2 * kSecond))
        return failed(
            "StopTask with SIGCONT: expected SIGKILL to follow at the timeout, found the task running");
    return {};
}

Verdict run_beside_blocked_stop(Bench& bench, const std::string& blocked_id) {
    const int64_t timeout_ns = bench.options().call_timeout_ns;
    DROVER_TRY(const TaskConfig other, bench.make_task(*bench.config().ending));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const auto stop = plugin->begin_stop(blocked_id, kHour, kHarmlessSignal);
    eventually([&] { return stop->answered(); }, 100 * kMillisecond);
    const auto beside = [](const char* rpc) {
        return fmt::format("{} while another task's StopTask waits", rpc);
    };
    DROVER_CHECK(plugin->begin_start(other, timeout_ns)->result().context(beside("StartTask")));
    DROVER_CHECK(plugin->wait_task(other.id, timeout_ns).context(beside("WaitTask")));
    DROVER_CHECK(plugin->destroy_task(other.id, true).context(beside("DestroyTask")));
    return stop->answered() ? skipped("StopTask with SIGCONT does not wait for its timeout") : Verdict();
}

Verdict check_blocked_call(Bench& bench) {
    DROVER_TRY(const StartedTask blocked, bench.start(*bench.config().running));
    const Verdict verdict = run_beside_blocked_stop(bench, blocked.handle.config.id);
    // Only this ends the blocked call in every plugin. The new process destroys the task.
    DROVER_TRY(PluginProcess * plugin, bench.relaunch_after_kill());
    (void)plugin->recover_task(blocked.handle);
    return verdict;
}

Verdict check_same_name(Bench& bench) {
    DROVER_TRY(const SampleTask first, SampleTask::create(bench));
    DROVER_TRY(const SampleTask second, SampleTask::create(bench, "same-name"));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_CHECK(plugin->start_task(first.task).context("StartTask"));
    const auto wait = plugin->begin_wait(first.task.id, kMinute);
    const auto started = plugin->start_task(second.task);
    if (!started && !answered(started.error())) return Error(started.error()).context("a second StartTask");
    DROVER_CHECK(bench.forget(second.task.id));
    if (eventually([&] { return wait->answered(); }, 200 * kMillisecond))
        return failed(
            "expected the task to keep running while one of the same name in another allocation was started "
            "and destroyed, found it ended; name cgroups, containers and files after the task's ID");
    return started ? Verdict() : skipped("a second task does not start: {}", started.error().message());
}

Verdict check_list_tasks(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    auto expected = plugin->list_tasks();  // an earlier run may have left tasks
    if (!expected && expected.error().code() == Code::Unimplemented)
        return skipped("ListTasks is not implemented, so the agent cannot find tasks that it has lost");
    if (!expected) return std::move(expected).error().context("ListTasks");
    const auto compare = [&](std::string_view when) -> Status {
        DROVER_TRY(auto found, plugin->list_tasks().context(fmt::format("ListTasks {}", when)));
        if (std::ranges::is_permutation(found, *expected)) return {};
        return make_error(Code::Internal, "ListTasks {}: expected [{}], found [{}]", when,
                          join(*expected, ", "), join(found, ", "));
    };
    DROVER_TRY(const StartedTask started, bench.start(*bench.config().running));
    const std::string& id = started.handle.config.id;
    expected->push_back(id);
    DROVER_CHECK(compare("after StartTask"));
    const bool outlives_plugin = bench.task_pid(id) > 0 || !bench.config().outside.count.empty();
    DROVER_TRY(plugin, bench.relaunch_after_kill());
    if (Status listed = compare("after a crash"); !listed) {
        if (outlives_plugin || plugin->recover_task(handle_with_id_only(started.handle.config)))
            return listed.error();
        (void)plugin->recover_task(started.handle);  // so that it can be destroyed
        return skipped("the driver stores nothing about a task outside its handle");
    }
    // The agent has no handle for a task that it finds in the list.
    DROVER_CHECK(
        plugin->destroy_task(id, true).context("DestroyTask of a listed task that was not recovered"));
    expected->pop_back();
    DROVER_CHECK(compare("after DestroyTask"));
    return {};
}

Verdict check_stream_text(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const auto events = open_stream(plugin->channel(), HostStream::TaskEvents);
    const auto health = open_stream(plugin->channel(), HostStream::Fingerprint);
    DROVER_TRY(const StartedTask started, bench.start(*bench.config().running));
    DROVER_CHECK(bench.forget(started.handle.config.id));
    if (!eventually([&] { return events->end() || health->end(); }, 200 * kMillisecond))
        return passed("events: {}", events->received());
    const bool of_events = events->end().has_value();
    return failed("{}: {}", of_events ? "TaskEvents" : "Fingerprint",
                  (of_events ? events : health)->end()->message());
}

}  // namespace

const std::vector<Check>& safety_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"safety/crash-during-start", "A crash during StartTask leaves no copy that DestroyTask cannot find",
         Driver, Tasks, check_crash_during_start},
        {"safety/stop-during-start", "StopTask may overlap StartTask, and DestroyTask then leaves no copy",
         Driver, Tasks, check_stop_during_start},
        {"safety/kill-at-timeout", "SIGKILL follows at the timeout, even if the first signal had no effect",
         Driver, Tasks, check_kill_at_timeout},
        {"safety/blocked-call", "A call that blocks for one task delays no other task", Driver, Tasks,
         check_blocked_call},
        {"safety/same-name", "Tasks of one name in different allocations do not affect each other", Driver,
         Tasks, check_same_name},
        {"safety/list-tasks", "ListTasks lists exactly the stored tasks, also after a crash", Driver, Tasks,
         check_list_tasks},
        {"safety/valid-text", "Events and fingerprints stay valid while a task starts and ends", Driver,
         Tasks, check_stream_text},
    };
    return table;
}

}  // namespace drover::sdk::testing
