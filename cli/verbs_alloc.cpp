// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: allocations.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {

void add_alloc_verbs(std::vector<Command>& all) {
    constexpr std::string_view kAllocArg = "This command takes one argument: <alloc-id>";
    const Flag job{"job", kBool, "The argument is a job: one of its running allocations is meant."};
    const Flag follow{"f", kBool, "Go on with what is written from now on."};
    const Flag tail{"tail", kBool, "Only the end, 10 lines if -n and -c do not say otherwise."};
    const Flag lines{"n", kInt, "How many lines of the end."};
    const Flag bytes{"c", kInt, "How many bytes of the end."};
    all.push_back({.name = "alloc status",
                   .synopsis = "Shows an allocation, its tasks and their events",
                   .usage = "[options] <allocation>",
                   .flags = {{"short", kBool, "Only the tasks and their last event."},
                             {"stats", kBool, "Detailed use of resources."},
                             kVerbose,
                             kJson,
                             kTemplate,
                             kUi},
                   .args_max = 1,
                   .args_error = kAllocArg,
                   .run = alloc_status});
    all.push_back(
        {.name = "alloc logs",
         .synopsis = "Streams the logs of a task",
         .usage = "[options] <allocation> <task>",
         .description =
             "Prints what a task has written to its standard output. With -f both that and its standard "
             "error, from the start, and then what comes.",
         .flags = {{"stderr", kBool, "The standard error."},
                   {"stdout", kBool, "The standard output (this is the default)."},
                   job,
                   kGroup,
                   kTask,
                   follow,
                   tail,
                   lines,
                   bytes,
                   kVerbose},
         .args_max = 2,
         .args_error = "This command takes one or two arguments: <allocation> <task>",
         .run = alloc_logs});
    all.push_back({.name = "alloc fs",
                   .synopsis = "Lists and reads the files of an allocation",
                   .usage = "[options] <allocation> <path>",
                   .description = "Lists a directory or prints a file below the allocation's directory.",
                   .flags = {{"stat", kBool, "What the path is, instead of what is in it."},
                             {"H", kBool, "Sizes in bytes, for machines."},
                             job,
                             kGroup,
                             follow,
                             tail,
                             lines,
                             bytes,
                             kVerbose},
                   .args_max = 2,
                   .args_error = "This command takes one or two arguments: <allocation> <path>",
                   .run = alloc_fs});
    all.push_back({.name = "alloc exec",
                   .synopsis = "Runs a command inside a task",
                   .usage = "[options] <allocation> <command> [<args>...]",
                   .description =
                       "Runs a command inside a running task, with this terminal as its own. The exit "
                       "code is the command's; 1 when it could not be run or the connection was lost.",
                   .flags = {job, kGroup, kTask, kStdin, kTerminal, kEscape, kVerbose},
                   .args_max = -1,
                   .own_args = 1,
                   .run = alloc_exec});
    all.push_back({.name = "alloc checks",
                   .synopsis = "Shows what the checks of an allocation's services said last",
                   .usage = "[options] <allocation>",
                   .flags = {kVerbose, kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kAllocArg,
                   .run = alloc_checks});
    all.push_back({.name = "alloc stop",
                   .synopsis = "Stops an allocation; another is placed for it",
                   .usage = "[options] <allocation>",
                   .flags = {kDetach,
                             kVerbose,
                             {"no-shutdown-delay", kBool, "Ignore the shutdown_delay of group and tasks."}},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kAllocArg,
                   .run = alloc_stop});
    all.push_back({.name = "alloc restart",
                   .synopsis = "Restarts the tasks of an allocation",
                   .usage = "[options] <allocation> <task>",
                   .flags = {{"all-tasks", kBool, "All tasks, also those that have ended."}, kTask, kVerbose},
                   .args_min = 1,
                   .args_max = 2,
                   .args_error = "This command takes one or two arguments: <alloc-id> <task>",
                   .run = alloc_restart});
    all.push_back(
        {.name = "alloc pause",
         .synopsis = "Stops a task until it is told to run again",
         .usage = "[options] <allocation> <task>",
         .description =
             "The allocation keeps its place, its ports and its files meanwhile. This overrules the "
             "task's schedule block, if it has one, until -state=scheduled.",
         .flags = {{"state", kText, "pause, run or scheduled. Default: pause.", "pause"},
                   {"status", kBool, "Change nothing, and show the state."},
                   kTask,
                   kVerbose},
         .args_min = 1,
         .args_max = 2,
         .args_error = "This command takes one or two arguments: <alloc-id> <task>",
         .run = alloc_pause});
    all.push_back({.name = "alloc signal",
                   .synopsis = "Sends a signal to the tasks of an allocation",
                   .usage = "[options] <allocation> <task>",
                   .flags = {{"s", kText, "The signal. Default: SIGKILL.", "SIGKILL"}, kTask, kVerbose},
                   .args_min = 1,
                   .args_max = 2,
                   .args_error = "This command takes up to two arguments: <alloc-id> <task>",
                   .run = alloc_signal});
}

}  // namespace drover::cli
