// SPDX-License-Identifier: Apache-2.0
// Checks of what a driver says about itself, and of the life of a task from start to destroy.
#include <future>
#include <thread>

#include "base/strings.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/streams.h"

namespace drover::sdk::testing {
namespace {

constexpr int64_t kAtOnceNs = 5 * kSecond;

std::string_view name_of(TaskState state) {
    return state == TaskState::Running ? "running" : state == TaskState::Exited ? "exited" : "unknown";
}
std::string text_of(const ExitResult& exit) {
    return fmt::format("exit code {}, signal {}{}", exit.exit_code, exit.signal,
                       exit.error.empty() ? "" : ", error \"" + exit.error + "\"");
}

const SuiteTask& running(Bench& bench) {
    return *bench.config().running;
}
const SuiteTask& ending(Bench& bench) {
    return *bench.config().ending;
}

Verdict expect_running(Bench& bench, const std::string& id, std::string_view when) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    auto status = plugin->inspect_task(id);
    if (!status) return std::move(status).error().context(fmt::format("InspectTask {}", when));
    if (status->state != TaskState::Running)
        return failed("state {}: expected running, found {} ({})", when, name_of(status->state),
                      text_of(status->exit));
    return {};
}

Verdict capabilities(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(Capabilities found, plugin->capabilities().context("Capabilities"));
    if (found.fs_isolation < FsIsolation::None || found.fs_isolation > FsIsolation::Unveil)
        return failed("fs_isolation: expected 0 to 3, found {}", static_cast<int>(found.fs_isolation));
    for (NetworkMode mode : found.network_modes)
        if (mode < NetworkMode::Host || mode > NetworkMode::None)
            return failed("network_isolation_modes: expected 0 to 3, found {}", static_cast<int>(mode));
    std::vector<std::string> has;
    if (found.send_signals) has.push_back("signals");
    if (found.exec) has.push_back("exec");
    if (found.must_create_network) has.push_back("networks");
    return passed("{}", has.empty() ? "neither signals nor exec" : join(has, ", "));
}

Verdict fingerprint(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const int64_t begun = mono_now();
    auto first = std::async(std::launch::async, [plugin] { return plugin->fingerprint(); });
    const bool in_time = eventually(
        [&] { return first.wait_for(std::chrono::seconds(0)) == std::future_status::ready; }, kAtOnceNs);
    DROVER_TRY(Fingerprint found, first.get().context("the first message of Fingerprint"));
    const int64_t took = mono_now() - begun;
    if (!in_time)
        return failed("expected the first message within 5s, found it after {}", format_duration(took));
    if (!found.error.empty()) return failed("expected no error, found \"{}\"", found.error);
    for (const auto& [name, attribute] : found.attributes)
        if (std::holds_alternative<std::monostate>(attribute.value))
            return failed("attribute {}: expected a value, found none", name);
    if (found.health == Health::Unhealthy) {  // the driver may still be testing the node
        const auto stream = plugin->open_fingerprint(0);
        const auto became_healthy = [&] {
            if (stream->answered()) found = stream->result().value_or(found);
            return found.health == Health::Healthy;
        };
        eventually(became_healthy);
    }
    if (found.health != Health::Healthy)
        return failed("expected healthy, found {}: \"{}\"",
                      found.health == Health::Undetected ? "undetected" : "unhealthy", found.description);
    return {};
}

Verdict held(Bench& bench, HostStream stream, std::string_view name) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const HeldStream seen = hold_stream(plugin->channel(), stream, kHoldNs);
    if (seen.ended) return failed("{}: expected it to stay open, found: {}", name, seen.ended->message());
    return {};
}
Verdict fingerprint_held(Bench& bench) {
    return held(bench, HostStream::Fingerprint, "Fingerprint");
}
Verdict events_held(Bench& bench) {
    return held(bench, HostStream::TaskEvents, "TaskEvents");
}

Verdict task_schema(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(HclSpec schema, plugin->task_config_schema().context("TaskConfigSchema"));
    if (schema.kind == HclSpec::Kind::None) return failed("expected a schema, found none");
    for (const auto& [name, task] :
         {std::pair("running", &bench.config().running), std::pair("ending", &bench.config().ending)})
        if (*task) DROVER_CHECK((*task)->config(schema).context(fmt::format("the {} task's config", name)));
    return {};
}

Verdict start(Bench& bench) {
    DROVER_TRY(TaskConfig task, bench.make_task(running(bench)));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(StartedTask started, plugin->start_task(task).context("StartTask"));
    if (started.handle.config.id != task.id)
        return failed("handle.config.id: expected \"{}\", found \"{}\"", task.id, started.handle.config.id);
    if (started.handle.version == 0) return failed("handle.version: expected a version above 0, found 0");
    if (started.handle.state != TaskState::Running)
        return failed("handle.state: expected running, found {}", name_of(started.handle.state));
    return expect_running(bench, task.id, "after the start");
}

Verdict start_bad_config(Bench& bench) {
    DROVER_TRY(TaskConfig task, bench.make_task(running(bench)));
    task.msgpack_driver_config = "\xc1";
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    auto started = plugin->start_task(task);
    if (started)
        return failed("expected an error for a config that is not valid msgpack, found a started task");
    if (looks_dead(started.error())) return failed("expected an error, found: {}", started.error().message());
    if (plugin->inspect_task(task.id))
        return failed("expected the failed start to leave no task, but InspectTask found it");
    return {};
}

Verdict start_twice(Bench& bench) {
    DROVER_TRY(TaskConfig task, bench.make_task(running(bench)));
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_CHECK(plugin->start_task(task).context("StartTask"));
    auto again = plugin->start_task(task);
    if (again) return failed("expected an error for the ID of a running task, found a second start");
    if (looks_dead(again.error())) return failed("expected an error, found: {}", again.error().message());
    return expect_running(bench, task.id, "after a refused second start");
}

Verdict wait_blocks(Bench& bench) {
    DROVER_TRY(StartedTask started, bench.start(running(bench)));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    auto wait = plugin->begin_wait(id, kMinute);
    DROVER_CHECK(plugin->info());  // answered after it: the plugin has both
    if (eventually([&] { return wait->answered(); }, kHoldNs)) {
        auto exit = wait->result();
        return failed("expected no response while the task runs, found {}",
                      exit ? text_of(*exit) : exit.error().message());
    }
    // A host that goes away is no reason to stop the task.
    wait->cancel();
    return expect_running(bench, id, "after a cancelled WaitTask");
}

Verdict exit_code(Bench& bench) {
    DROVER_TRY(StartedTask started, bench.start(ending(bench)));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(auto exits,
               plugin->wait_many({id, id}, bench.options().call_timeout_ns, [] {}).context("WaitTask"));
    DROVER_TRY(ExitResult late, plugin->wait_task(id, bench.options().call_timeout_ns)
                                    .context("a repeated WaitTask after the task exited"));
    exits.push_back(late);
    const ExitResult expected{
        .exit_code = ending(bench).exit_code, .signal = 0, .oom_killed = false, .error = ""};
    for (const ExitResult& exit : exits)
        if (exit != expected) return failed("expected {}, found {}", text_of(expected), text_of(exit));
    DROVER_TRY(TaskStatus status, plugin->inspect_task(id).context("InspectTask after the task exited"));
    if (status.state != TaskState::Exited)
        return failed("state after the task exited: expected exited, found {}", name_of(status.state));
    const std::string& text = ending(bench).stdout_text;
    if (!text.empty() && !eventually([&] { return bench.printed(id).find(text) != std::string::npos; }))
        return failed("expected \"{}\" in the FIFO stdout_path, found \"{}\"", text,
                      bench.printed(id).substr(0, 120));
    return {};
}

Verdict stop(Bench& bench) {
    DROVER_TRY(StartedTask started, bench.start(running(bench)));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const pid_t pid = bench.task_pid(id);
    DROVER_CHECK(plugin->stop_task(id, 2 * kSecond, "").context("StopTask"));
    auto wait = plugin->begin_wait(id, kMinute);
    if (!eventually([&] { return wait->answered(); }, kSecond))
        return failed("expected the task to have exited when StopTask returns, found it running");
    DROVER_TRY(ExitResult exit, wait->result().context("WaitTask of a task that was stopped"));
    if (pid > 0 && Bench::lives(pid)) return failed("expected process {} to be gone, found it alive", pid);
    DROVER_CHECK(plugin->stop_task(id, 2 * kSecond, "").context("StopTask of a task that has ended"));
    return passed("{}", text_of(exit));
}

Verdict unknown_tasks(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const std::string id = "no-such-alloc/check/00000000";
    auto problem = [&](std::string_view rpc, const Status& status,
                       bool ok_allowed) -> std::optional<Verdict> {
        if (status && !ok_allowed) return failed("{} of an unknown task: expected an error, found OK", rpc);
        if (!status && !answered(status.error()))
            return failed("{} of an unknown task: expected a response, found: {}", rpc,
                          status.error().message());
        return std::nullopt;
    };
    auto as_status = [](auto result) { return result ? Status() : Status(std::move(result).error()); };
    if (auto bad =
            problem("WaitTask", as_status(plugin->wait_task(id, bench.options().call_timeout_ns)), false))
        return *bad;
    if (auto bad = problem("InspectTask", as_status(plugin->inspect_task(id)), false)) return *bad;
    if (auto bad = problem("SignalTask", plugin->signal_task(id, "SIGTERM"), false)) return *bad;
    if (auto bad = problem("StopTask", plugin->stop_task(id, kSecond, ""), true)) return *bad;
    if (auto bad = problem("DestroyTask", plugin->destroy_task(id, true), true)) return *bad;
    DROVER_CHECK(plugin->info().context("after calls about an unknown task"));
    return {};
}

Verdict destroy_running(Bench& bench) {
    DROVER_TRY(StartedTask started, bench.start(running(bench)));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    Status refused = plugin->destroy_task(id, false);
    if (refused) return failed("DestroyTask of a running task without force: expected an error, found OK");
    if (looks_dead(refused.error())) return failed("expected an error, found: {}", refused.error().message());
    return expect_running(bench, id, "after a refused DestroyTask");
}

Verdict destroy_forced(Bench& bench) {
    DROVER_TRY(StartedTask started, bench.start(running(bench)));
    const std::string& id = started.handle.config.id;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const pid_t pid = bench.task_pid(id);
    DROVER_CHECK(plugin->destroy_task(id, true).context("DestroyTask with force"));
    if (plugin->inspect_task(id))
        return failed("InspectTask of a destroyed task: expected an error, found OK");
    if (pid > 0 && !eventually([&] { return !Bench::lives(pid); }))
        return failed("expected process {} to be gone, found it alive", pid);
    return {};
}

}  // namespace

const std::vector<Check>& driver_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"driver/capabilities", "The isolation kind and network modes are known values", Driver, Plugin,
         capabilities},
        {"driver/fingerprint",
         "The first fingerprint arrives within 5 s, and the driver is or soon becomes healthy", Driver,
         Plugin, fingerprint},
        {"driver/fingerprint-held", "The fingerprint stream stays open", Driver, Plugin, fingerprint_held},
        {"driver/events-held", "The stream of task events stays open", Driver, Plugin, events_held},
        {"driver/task-schema", "The task schema is valid and accepts the tasks' config", Driver, Plugin,
         task_schema},
        {"driver/unknown-tasks", "Calls for unknown tasks return, with an error where one is required",
         Driver, Plugin, unknown_tasks},
        {"driver/start", "StartTask returns a handle, and the task runs", Driver, Tasks, start},
        {"driver/start-bad-config", "A task config that is not valid msgpack is an error and leaves no task",
         Driver, Tasks, start_bad_config},
        {"driver/start-twice", "A running task's ID cannot be started again", Driver, Tasks, start_twice},
        {"driver/wait-blocks",
         "WaitTask blocks while the task runs, and cancelling it does not stop the task", Driver, Tasks,
         wait_blocks},
        {"driver/exit-code", "Every WaitTask returns the exit result, and the output is in the FIFO", Driver,
         Tasks, exit_code},
        {"driver/stop", "StopTask returns after the task has exited, and succeeds if it already had", Driver,
         Tasks, stop},
        {"driver/destroy-running", "DestroyTask of a running task needs force", Driver, Tasks,
         destroy_running},
        {"driver/destroy-forced", "DestroyTask with force kills and removes the task", Driver, Tasks,
         destroy_forced},
    };
    return table;
}

}  // namespace drover::sdk::testing
