// SPDX-License-Identifier: Apache-2.0
// The rows of the verb table under `job`.
#include "cli/job/job_file.h"
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {

void add_job_file_verbs(std::vector<Command>& all) {
    constexpr std::string_view kPathArg = "This command takes one argument: <path>";
    all.push_back(
        {.name = "job run",
         .synopsis = "Submits a job file, for a new job or a changed one",
         .usage = "[options] <path>",
         .description =
             "Reads the job file (\"-\" for standard input), submits the job, and follows its "
             "evaluation and deployment "
             "until they are done. The first task that fails meanwhile is shown with the end of its "
             "log.\n\nExits with 0 when everything was placed and the deployment "
             "succeeded, with 2 when "
             "the evaluation could not place everything, with 1 on any other failure.\n\nWith -wait it exits "
             "when the job has ended: with 0 when all tasks succeeded, with 3 when one failed and is not "
             "tried "
             "again, with 1 when that cannot be told.",
         .flags = with(
             job_file_flags(),
             {kDetach,
              {"wait", kBool, "Wait until the tasks of a batch job have ended, and show how far they are."},
              kVerbose,
              kUi,
              {"check-index", kText,
               "Submit only when the job's modify index is this one; 0: only when it is new."},
              {"output", kBool, "Print the job as JSON of the HTTP API instead of submitting it."},
              {"policy-override", kBool, "Override soft-mandatory policies."},
              {"preserve-counts", kBool, "Keep the counts of groups that exist already."},
              {"preserve-resources", kBool, "Keep the resources of tasks that exist already."},
              {"eval-priority", kInt, "The priority of the evaluation. Default: the job's."},
              {"consul-namespace", kText, "The Consul namespace of the job."}}),
         .args_min = 1,
         .args_max = 1,
         .args_error = kPathArg,
         .run = job_run});
    all.push_back({.name = "job validate",
                   .synopsis = "Checks a job file",
                   .usage = "[options] <path>",
                   .description = "Checks the job file, with the agent's help when one can be reached, else "
                                  "as far as it goes here.",
                   .flags = job_file_flags(),
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kPathArg,
                   .run = job_validate});
    all.push_back(
        {.name = "job plan",
         .synopsis = "Shows what submitting a job file would change",
         .usage = "[options] <path>",
         .description = "Shows what submitting the job would change and whether everything could be placed. "
                        "Nothing is changed.\n\n"
                        "Exits with 0 when no allocation would be created or destroyed, with 1 when some "
                        "would, with 255 on an error.",
         .flags =
             with(job_file_flags(),
                  {kVerbose,
                   kTemplate,
                   {"diff", kBool, "Show the difference to the registered job. Default: true.", "true"},
                   {"explain", kBool, "Also show where each group would go, and how the best nodes score."},
                   {"json-output", kBool, "Print the plan as JSON."},
                   {"policy-override", kBool, "Override soft-mandatory policies."}}),
         .args_min = 1,
         .args_max = 1,
         .args_error = kPathArg,
         .run = job_plan,
         .client_error_exit = 255});
    all.push_back({.name = "job init",
                   .synopsis = "Writes an example job file",
                   .usage = "[options] <filename>",
                   .description = "Writes an example job file, by default example.nomad.hcl. An existing "
                                  "file is never overwritten. Only templates need a cluster: each is the "
                                  "item 'template' of a variable nomad/job-templates/NAME.",
                   .flags = {{"short", kBool, "The shortest useful job, without comments."},
                             {"connect", kBool, "Two services that talk through Consul's mesh."},
                             {"template", kText, "Write the template of this name instead."},
                             {"list-templates", kBool, "Only show the names of the templates."}},
                   .args_max = 1,
                   .args_error = "This command takes no arguments or one: <filename>",
                   .run = job_init});
}

void add_job_verbs(std::vector<Command>& all) {
    constexpr std::string_view kJobArg = "This command takes one argument: <job>";
    all.push_back({.name = "job status",
                   .synopsis = "Lists jobs, or shows one",
                   .usage = "[options] <job>",
                   .description = "Shows a job (a prefix of its id is enough), or the list of jobs.",
                   .flags = {{"short", kBool, "Only the basic facts."},
                             {"evals", kBool, "Also the evaluations."},
                             {"all-allocs", kBool, "Also allocations of an earlier job with the same id."},
                             kJson,
                             kTemplate,
                             kVerbose,
                             kUi},
                   .args_max = 1,
                   .args_error = "This command takes either no arguments or one: <job>",
                   .run = job_status});
    all.push_back({.name = "job stop",
                   .synopsis = "Stops jobs and their allocations",
                   .usage = "[options] <job>",
                   .flags = {kDetach,
                             kVerbose,
                             kYes,
                             {"purge", kBool, "Also remove the job, not only stop it."},
                             {"global", kBool, "In all regions of a multi-region job."},
                             {"no-shutdown-delay", kBool, "Ignore the shutdown_delay of groups and tasks."},
                             {"eval-priority", kInt, "The priority of the evaluation. Default: the job's."}},
                   .args_min = 1,
                   .args_max = -1,
                   .args_error = "This command takes at least one argument: <job>",
                   .run = job_stop});
    all.push_back(
        {.name = "job inspect",
         .synopsis = "Prints a job as it was submitted",
         .usage = "[options] <job>",
         .description = "Prints the job as JSON of the HTTP API, or with -hcl as it was written.",
         .flags = {kJson,
                   kTemplate,
                   {"hcl", kBool, "Print the job file that was submitted."},
                   {"with-vars", kBool, "With -hcl: also how to submit it with the variables it had."},
                   {"version", kInt, "This version instead of the current one."}},
         .args_max = 1,
         .args_error = kJobArg,
         .run = job_inspect});
    all.push_back({.name = "job history",
                   .synopsis = "Lists the versions of a job that are kept",
                   .usage = "[options] <job>",
                   .flags = {{"p", kBool, "Show what each version has changed."},
                             {"full", kBool, "Print each version as JSON, too."},
                             {"diff-version", kInt, "With -p: compare with this version, not with the one before."},
                             {"diff-tag", kText, "With -p: compare with the version that has this tag."},
                             {"version", kInt, "Only this version."},
                             kJson,
                             kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_history});
    all.push_back({.name = "job allocs",
                   .synopsis = "Lists the allocations of a job",
                   .usage = "[options] <job>",
                   .flags = {{"all", kBool, "Also those of an earlier job with the same id."},
                             kVerbose,
                             kJson,
                             kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_allocs});
    all.push_back({.name = "job deployments",
                   .synopsis = "Lists the deployments of a job",
                   .usage = "[options] <job>",
                   .flags = {{"latest", kBool, "Only the latest, in full."},
                             {"all", kBool, "Also those of an earlier job with the same id."},
                             kVerbose,
                             kJson,
                             kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_deployments});
    all.push_back(
        {.name = "job dispatch",
         .synopsis = "Runs a parameterized job with these parameters",
         .usage = "[options] <parameterized job> [input source]",
         .description = "Runs the job as a job of its own, whose id is printed. The input source is a file, "
                        "or \"-\" for "
                        "standard input, with the payload for its tasks.",
         .flags = {{"meta", FlagKind::Map, "key=value: metadata for the job. May be given several times."},
                   {"payload", kText, "The input source, said by a flag."},
                   {"idempotency-token", kText,
                    "When a job was dispatched with this token before, that one is the answer, and nothing "
                    "is run."},
                   {"id-prefix-template", kText, "A text that the new job's id has before its time."},
                   {"priority", kInt, "The priority of the new job. Default: that of the parameterized one."},
                   kDetach,
                   kVerbose,
                   kUi},
         .args_min = 1,
         .args_max = 2,
         .args_error = "This command takes one or two arguments: <parameterized job> [input source]",
         .run = job_dispatch});
    all.push_back(
        {.name = "job periodic force",
         .synopsis = "Launches a periodic job now",
         .usage = "[options] <job id>",
         .description = "Launches the job once more, whatever else runs of it. When it is due next stays.",
         .flags = {kDetach, kVerbose},
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <job id>",
         .run = job_periodic_force});
    all.push_back({.name = "job eval",
                   .synopsis = "Has a job looked at again by the scheduler",
                   .usage = "[options] <job_id>",
                   .flags = {{"force-reschedule", kBool,
                              "Reschedule failed allocations now, whatever their policy says."},
                             kDetach,
                             kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_eval});
    all.push_back({.name = "job revert",
                   .synopsis = "Makes an earlier version of a job the current one",
                   .usage = "[options] <job> <version|tag>",
                   .flags = {kDetach, kVerbose},
                   .args_min = 2,
                   .args_max = 2,
                   .args_error = "This command takes two arguments: <job> <version>",
                   .run = job_revert});
}

void add_job_life_verbs(std::vector<Command>& all) {
    constexpr std::string_view kJobArg = "This command takes one argument: <job>";
    const Flag tag{"name", kText, "The tag's name. Required."};
    all.push_back({.name = "job start",
                   .synopsis = "Starts a stopped job again, as it was",
                   .usage = "[options] <job>",
                   .flags = {kDetach, kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_start});
    all.push_back(
        {.name = "job restart",
         .synopsis = "Restarts the allocations of a job, some at a time",
         .usage = "[options] <job>",
         .description =
             "Restarts the tasks of the job's running allocations where they are, or with -reschedule "
             "has the allocations replaced. Each batch runs again before the next one begins. When the "
             "command is ended, those that have not had their turn stay as they are.",
         .flags = {{"all-tasks", kBool, "All tasks, also those that have ended."},
                   {"batch-size", kText, "How many at a time: a number, or a percentage. Default: 1.", "1"},
                   {"batch-wait", kText, "How long to wait between two batches, or \"ask\". Default: 0s.",
                    "0s"},
                   {"group", FlagKind::List, "Only allocations of this group. May be given several times."},
                   {"task", FlagKind::List, "Only this task. May be given several times."},
                   {"reschedule", kBool, "Stop the allocations and have new ones placed."},
                   {"no-shutdown-delay", kBool,
                    "With -reschedule: ignore the shutdown_delay of groups and tasks."},
                   {"on-error", kText, "After a batch with a failure: \"ask\" or \"fail\". Default: ask.",
                    "ask"},
                   kVerbose,
                   kYes},
         .args_min = 1,
         .args_max = 1,
         .args_error = kJobArg,
         .run = job_restart});
    all.push_back(
        {.name = "job action",
         .synopsis = "Runs an action of a job inside its task",
         .usage = "[options] <action>",
         .description = "Runs the command of a task's action block, as alloc exec would. The exit code is "
                        "the command's.",
         .flags = {{"job", kText, "The job. Its newest running allocation is taken."},
                   {"alloc", kText, "This allocation instead."},
                   kGroup,
                   {"task", kText, "The task that is meant. Not needed when only one has the action."},
                   kStdin,
                   kTerminal,
                   kEscape,
                   kVerbose},
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <action>",
         .run = job_action});
    all.push_back({.name = "job tag apply",
                   .synopsis = "Gives a version of a job a name, and keeps it",
                   .usage = "[options] <job>",
                   .description =
                       "A version with a tag is never forgotten, nor is its job. job revert and job "
                       "history -diff-tag take the name.",
                   .flags = {tag,
                             {"description", kText, "What is special about the version."},
                             {"version", kInt, "The version. Default: the newest."},
                             kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_tag_apply});
    all.push_back({.name = "job tag unset",
                   .synopsis = "Removes a tag from a version of a job",
                   .usage = "[options] -name <tag> <job>",
                   .flags = {tag, kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kJobArg,
                   .run = job_tag_unset});
    all.push_back({.name = "scaling policy list",
                   .synopsis = "Lists the scaling policies of jobs",
                   .usage = "[options]",
                   .flags = {{"job", kText, "Only those of this job."},
                             {"type", kText, "Only those whose type begins so."},
                             kVerbose,
                             kJson,
                             kTemplate},
                   .run = scaling_policy_list});
    all.push_back({.name = "scaling policy info",
                   .synopsis = "Shows a scaling policy",
                   .usage = "[options] <policy_id>",
                   .flags = {kVerbose, kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <policy_id>",
                   .run = scaling_policy_info});
}

}  // namespace drover::cli
