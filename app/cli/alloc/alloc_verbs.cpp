// SPDX-License-Identifier: Apache-2.0
// alloc checks, stop, restart, pause, signal.
#include "base/clock.h"
#include "base/strings.h"
#include "cli/alloc/alloc_pick.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/monitor.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

int alloc_checks(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto id = resolve_alloc(in, *client, in.args[0]);
    if (!id) return kExitError;
    model::AllocChecks checks;
    auto got = client->get_message(fmt::format("/v1/client/allocation/{}/checks", *id), checks);
    if (!got) return fail(in, "Error querying allocation checks: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(checks, {.view = model::json::View::Api}));
    in.io.line(fmt::format("Status of {} Nomad Service Checks\n", checks.by_id_size()));
    const std::map<std::string, model::AllocCheckStatus> sorted(checks.by_id().begin(), checks.by_id().end());
    for (const auto& [key, check] : sorted) {
        KeyValues pairs = {
            {"ID", check.id()},           {"Name", check.check()},
            {"Group", check.group()},     {"Task", check.task().empty() ? "(group)" : check.task()},
            {"Service", check.service()}, {"Status", check.status()}};
        if (check.status_code() != 0) pairs.emplace_back("StatusCode", std::to_string(check.status_code()));
        pairs.emplace_back("Mode", check.mode());
        pairs.emplace_back("Timestamp", format_time(check.timestamp() * kSecond));
        pairs.emplace_back("Output", std::string(trim(check.output())));
        in.io.line(key_values(pairs) + "\n");
    }
    return kExitOk;
}

int alloc_stop(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto id = resolve_alloc(in, *client, in.args[0]);
    if (!id) return kExitError;
    api::QueryParams query = {{"no_shutdown_delay", in.on("no-shutdown-delay") ? "true" : "false"}};
    if (in.on("force")) query.emplace_back("force", "true");
    auto reply = client->put(fmt::format("/v1/allocation/{}/stop", *id), "", query);
    cluster::AllocStopResponse response;
    auto done = reply ? model::json::decode(reply->body, response) : Status(reply.error());
    if (!done) return fail(in, "Error stopping allocation: {}", done.error());
    if (in.on("detach")) {
        in.io.line(response.eval_id());
        return kExitOk;
    }
    return monitor_eval(in, *client, response.eval_id());
}

int alloc_restart(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto task = in.text("task");
    if (in.args.size() == 2 && !task.empty())
        return fail(in, "A task can be given with -task or as an argument, not both");
    if (in.args.size() == 2) task = in.args[1];
    if (!task.empty() && in.on("all-tasks"))
        return fail(in, "-all-tasks cannot be combined with a task name, found {}", quoted(task));
    auto alloc = pick_alloc(in, *client, in.args[0]);
    if (!alloc || (!task.empty() && !check_task(in, *alloc, task))) return kExitError;
    model::AllocationRestartRequest request;
    request.set_task_name(task);
    request.set_all_tasks(in.on("all-tasks"));
    auto sent = client->put(fmt::format("/v1/client/allocation/{}/restart", alloc->id()),
                            model::json::encode(request));
    if (!sent) return fail(in, "Failed to restart allocation:\n\n{}", sent.error());
    return kExitOk;
}

int alloc_pause(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto state = in.text("state");
    if (state != "pause" && state != "run" && state != "scheduled")
        return fail(in, "-state is {}, expected pause, run or scheduled", quoted(state));
    const auto alloc = pick_alloc(in, *client, in.args[0]);
    if (!alloc) return kExitError;
    const auto named = in.args.size() == 2 && !in.given("task") ? in.args[1] : in.text("task");
    const auto task = named.empty() ? only_task(in, *alloc) : named;
    if (!task || !check_task(in, *alloc, *task)) return kExitError;
    const auto path = fmt::format("/v1/client/allocation/{}/pause", alloc->id());
    if (in.on("status")) {
        model::AllocPauseResponse response;
        if (auto got = client->get_message(path, response, {{"task", *task}}); !got)
            return fail(in, "Error getting task pause state: {}", got.error());
        in.io.line("Pause state: " + quoted(response.schedule_state()));
        return kExitOk;
    }
    model::AllocPauseRequest request;
    request.set_task(*task);
    request.set_schedule_state(state);
    if (auto sent = client->put(path, model::json::encode(request)); !sent)
        return fail(in, "Error setting pause state: {}", sent.error());
    return kExitOk;
}

int alloc_signal(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto task = in.args.size() == 2 ? in.args[1] : in.text("task");
    auto alloc = pick_alloc(in, *client, in.args[0]);
    if (!alloc || (!task.empty() && !check_task(in, *alloc, task))) return kExitError;
    model::AllocSignalRequest request;
    request.set_task(task);
    request.set_signal(in.text("s"));
    auto sent = client->put(fmt::format("/v1/client/allocation/{}/signal", alloc->id()),
                            model::json::encode(request));
    if (!sent) return fail(in, "Error signalling allocation: {}", sent.error());
    return kExitOk;
}

}  // namespace

std::vector<Command> alloc_commands() {
    return {
        {.name = "alloc checks",
         .synopsis = "Shows the latest results of an allocation's health checks",
         .usage = "[options] <allocation>",
         .flags = {kVerbose, kJson, kTemplate},
         .args = one_argument("<alloc-id>"),
         .run = alloc_checks},
        {.name = "alloc stop",
         .synopsis = "Stops an allocation and schedules a replacement",
         .usage = "[options] <allocation>",
         .flags = {kDetach,
                   kVerbose,
                   {"force", kBool,
                    "Skip shutdown delays and poststop tasks, and do not wait for a driver that cannot "
                    "remove a task or for a node that is unreachable. Also applies if the allocation is "
                    "already stopping."},
                   {"no-shutdown-delay", kBool, "Ignore the shutdown_delay of the group and its tasks."}},
         .args = one_argument("<alloc-id>"),
         .run = alloc_stop},
        {.name = "alloc restart",
         .synopsis = "Restarts the tasks of an allocation",
         .usage = "[options] <allocation> [<task>]",
         .flags = {{"all-tasks", kBool, "Also restart tasks that have finished."},
                   {"task", kText, "The task to restart. Default: all running tasks."},
                   kVerbose},
         .args = {1, 2, "This command takes one or two arguments: <alloc-id> <task>"},
         .run = alloc_restart},
        {.name = "alloc pause",
         .synopsis = "Pauses or resumes a task",
         .usage = "[options] <allocation> [<task>]",
         .description = "A paused task is stopped, but its allocation keeps its node, ports and files. This "
                        "overrides the task's schedule block until you set -state=scheduled.",
         .flags = {{"state", kText, "The desired state: pause, run or scheduled.", "pause"},
                   {"status", kBool, "Show the current state without changing it."},
                   kTask,
                   kVerbose},
         .args = {1, 2, "This command takes one or two arguments: <alloc-id> <task>"},
         .run = alloc_pause},
        {.name = "alloc signal",
         .synopsis = "Sends a signal to the tasks of an allocation",
         .usage = "[options] <allocation> [<task>]",
         .flags = {{"s", kText, "The signal to send.", "SIGKILL"},
                   {"task", kText, "The task to signal. Default: all running tasks."},
                   kVerbose},
         .args = {1, 2, "This command takes up to two arguments: <alloc-id> <task>"},
         .run = alloc_signal},
    };
}

}  // namespace drover::cli
