// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/job_logs.h"

#include <set>

#include "base/strings.h"
#include "cli/alloc/resumable_stream.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/plain_error.h"
#include "cli/job/run_commands.h"
#include "cli/submit/run_output.h"
#include "model/status.h"

namespace drover::cli {
namespace {

// Returns the tasks that the allocations have reported so far.
std::set<std::string> reported_tasks(const RunWatcher& watcher) {
    std::set<std::string> names;
    for (const auto& alloc : watcher.allocations())
        for (const auto& [name, state] : alloc.task_states()) names.insert(name);
    return names;
}

bool has_started_task(const model::AllocationListStub& alloc) {
    return std::ranges::any_of(alloc.task_states(),
                               [](const auto& task) { return task.second.started_at() > 0; });
}

// Returns the ID of a periodic or parameterized job's newest child.
Result<std::string> latest_launch(api::Client& client, const model::Job& parent) {
    DROVER_TRY(auto children,
               get_list<model::JobListStub>(client, "/v1/jobs", {{"prefix", parent.id() + "/"}}));
    std::erase_if(children, [&](const auto& child) { return child.parent_id() != parent.id(); });
    if (!children.empty()) return std::ranges::max(children, {}, &model::JobListStub::create_index).id();
    return make_error(Code::NotFound, "Job {} has no runs with logs. To start one: drover job {} {}",
                      quoted(parent.id()), model::is_parameterized(parent) ? "dispatch" : "periodic force",
                      shell_word(parent.id()));
}

struct LogSubject {
    RunRef ref;
    bool is_service = false;
};

// Prints any error.
std::optional<LogSubject> find_log_subject(Invocation& in, api::Client& client) {
    auto ref = parse_run_ref(in.args[0]).value_or(RunRef{in.args[0], {}});
    model::Job job;
    if (!client.get_message(job_path(ref.job_id), job)) {
        // Only the list of jobs has services, and only that of runs has garbage-collected ones.
        const auto jobs =
            get_list<model::JobListStub>(client, "/v1/jobs", {{"prefix", ref.job_id}, {"per_page", "2"}});
        const bool is_service_prefix = jobs && jobs->size() == 1 && !parse_uint(ref.job_id) &&
                                       !model::runs_to_completion(jobs->front().type()) &&
                                       !get_run(client, ref.job_id, true);
        if (is_service_prefix) return LogSubject{{jobs->front().id(), ref.indexes}, true};
    } else if (model::is_periodic(job) || model::is_parameterized(job)) {
        const auto child = latest_launch(client, job);
        if (!child) return fail_text(in, child.error()), std::nullopt;
        print_run_note(in.io, fmt::format("Using {}, the latest run of {}", *child, quoted(job.id())));
        return LogSubject{{*child, ref.indexes}};
    } else if (!model::runs_to_completion(job.type())) {
        return LogSubject{ref, true};
    }
    if (!find_named_run(in, client, ref, true)) return std::nullopt;
    return LogSubject{ref};
}

int job_logs(Invocation& in) {
    auto client = make_client(in);
    return client ? print_job_logs(in, *client) : kExitError;
}

}  // namespace

int print_job_logs(Invocation& in, api::Client& client) {
    if (in.number("n") < 0) return fail(in, "-n is {}, expected at least 0", in.number("n"));
    OutputSelection selection{.follow = in.on("f"), .task = in.text("task")};
    if (in.given("n") || in.on("tail"))
        selection.last_lines = in.given("n") ? in.number("n") : kTailLinesDefault;
    const auto subject = find_log_subject(in, client);
    if (!subject) return kExitError;
    RunWatcher watcher(in.io, client, subject->ref, subject->is_service);
    if (const auto read = watcher.update(); !read)
        return fail(in, "Error querying run: {}", plain_error(read.error()));
    if (watcher.run().archived())
        return fail(in, "Run {} {}, and its logs have been garbage-collected", subject->ref.job_id,
                    describe_run(watcher.run()));
    if (const auto tasks = reported_tasks(watcher);
        in.given("task") && !tasks.empty() && !tasks.contains(in.text("task")))
        return fail(in, "No allocation of {} has a task {}. Its tasks are: {}", in.args[0],
                    quoted(in.text("task")), join({tasks.begin(), tasks.end()}, ", "));
    const auto complete = print_run_output(in.io, client, watcher, selection);
    if (!complete) return fail(in, "Error following the run: {}", plain_error(complete.error()));
    if (watcher.allocations().empty())
        print_run_note(in.io,
                       fmt::format("There is no output: {} {}", in.args[0],
                                   subject->is_service ? "has no allocations" : describe_run(watcher.run())));
    else if (in.io.err_is_terminal && std::ranges::none_of(watcher.allocations(), has_started_task))
        print_run_note(in.io,
                       fmt::format("There is no output, because no task has started. To see why: drover job "
                                   "status {}",
                                   shell_word(subject->ref.job_id)));
    return *complete ? kExitOk : kExitError;
}

std::vector<Command> job_logs_commands() {
    return {
        {.name = "job logs",
         .synopsis = "Prints or follows the output of a job",
         .usage = "[options] <job>",
         .description = "Prints the standard output and standard error of every index and attempt, or of a "
                        "service's current allocations. A periodic or parameterized job stands for its "
                        "latest run. JOB[3] or "
                        "JOB[0-9,12] selects indexes. Exits with 1 if some of the output is missing.",
         .flags = {{"f", kBool, "Wait while the job is queued, and stream its output until it has ended."},
                   {"n", kInt, "Begin with this many lines from the end of each log."},
                   {"tail", kBool, "The same as -n 10."},
                   {"task", kText, "Show only this task's output."}},
         .args = {1, 1, "This command takes one argument: <job>. A number of lines needs -n, as in -n 20"},
         .run = job_logs}};
}

}  // namespace drover::cli
