// SPDX-License-Identifier: Apache-2.0
// `drover job logs`: the output of a job, or of some of its indexes.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/plain_error.h"
#include "cli/job/run_commands.h"
#include "cli/submit/run_output.h"
#include "model/status.h"

namespace drover::cli {
namespace {

bool has_task_named(const RunWatcher& watcher, const std::string& task) {
    bool any_known = false;
    for (const auto& alloc : watcher.allocations()) {
        if (alloc.task_states().contains(task)) return true;
        any_known |= !alloc.task_states().empty();
    }
    return !any_known;
}

bool find_service(api::Client& client, const std::string& name, RunRef& ref) {
    const auto parsed = parse_run_ref(name);
    ref = parsed ? *parsed : RunRef{name, {}};
    model::Job job;
    return client.get_message(job_path(ref.job_id), job) && !model::runs_to_completion(job.type());
}

int job_logs(Invocation& in) {
    auto client = make_client(in);
    RunRef ref;
    if (!client) return kExitError;
    const bool service = find_service(*client, in.args[0], ref);
    if (!service && !find_named_run(in, *client, ref, true)) return kExitError;
    RunWatcher watcher(in.io, *client, ref, service);
    if (const auto read = watcher.update(); !read)
        return fail(in, "Error querying run: {}", plain_error(read.error()));
    if (watcher.run().archived())
        return fail(in, "Run {} {}, and its logs have been garbage-collected", ref.job_id,
                    describe_run(watcher.run()));
    if (in.given("task") && !has_task_named(watcher, in.text("task")))
        return fail(in, "No allocation of {} has a task {}", in.args[0], quoted(in.text("task")));
    const auto complete = print_run_output(in.io, *client, watcher, in.on("f"), in.text("task"));
    if (!complete) return fail(in, "Error following the run: {}", plain_error(complete.error()));
    if (watcher.allocations().empty())
        print_run_note(in.io, fmt::format("There is no output: {} {}", in.args[0],
                                          service ? "has no allocations" : describe_run(watcher.run())));
    return *complete ? kExitOk : kExitError;
}

}  // namespace

std::vector<Command> job_logs_commands() {
    return {
        {.name = "job logs",
         .synopsis = "Prints or follows the output of a job",
         .usage = "[options] <job>",
         .description = "Prints the standard output and standard error of every index and attempt, or of a "
                        "service's current allocations. JOB[3] or "
                        "JOB[0-9,12] selects indexes. Exits with 1 if some of the output is missing.",
         .flags = {{"f", kBool, "Wait while the job is queued, and stream its output until it has ended."},
                   {"task", kText, "Show only this task's output."}},
         .args = one_argument("<job>"),
         .run = job_logs}};
}

}  // namespace drover::cli
