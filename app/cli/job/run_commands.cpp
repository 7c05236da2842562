// SPDX-License-Identifier: Apache-2.0
// The commands `runs`, `job wait`, `job hold`, `job release`, `job retry` and `job cancel`.
#include "cli/job/run_commands.h"

#include <set>
#include <thread>

#include "api/client/request_failure.h"
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/own_task.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/health_view.h"
#include "cli/job/outage.h"
#include "cli/job/plain_error.h"
#include "cli/job/queue_command.h"
#include "cli/job/run_ref.h"
#include "cli/job/wait_reporter.h"
#include "cli/output/run_text.h"
#include "model/config_values.h"
#include "model/runs.h"
#include "proto/cluster/runs.pb.h"

namespace drover::cli {

std::optional<model::Run> find_named_run(Invocation& in, api::Client& client, RunRef& ref, bool brief) {
    ref = {in.args[0], {}};
    auto run = get_run(client, ref.job_id, brief);
    const auto unknown = [&] { return !run && run.error().code() == Code::NotFound; };
    if (unknown()) {
        const auto parsed = parse_run_ref(in.args[0]);
        if (!parsed) return fail_text(in, parsed.error()), std::nullopt;
        ref = *parsed;
        const auto match = find_run(in, client, ref.job_id);
        if (!match && match.error().code() == Code::AlreadyExists)
            return fail_text(in, match.error()), std::nullopt;
        if (match) ref.job_id = match->job_id();
        run = match ? get_run(client, ref.job_id, brief) : match;
        if (match && unknown())
            return fail(in, "Run {0} is in namespace {1}: add -namespace {1}", ref.job_id,
                        match->namespace_()),
                   std::nullopt;
    }
    if (run && parse_uint(ref.job_id)) ref.job_id = run->job_id();
    if (run) return std::move(*run);
    fail(in, "Error reading the run: {}", plain_error(run.error()));
    if (unknown()) warn_of_unknown_namespace(in, client);
    return std::nullopt;
}

namespace {

// Returns the command line of the job's first task, or an empty string.
std::string run_command_text(api::Client& client, const model::Run& run) {
    model::Job job;
    if (run.archived() || !client.get_message(job_path(run.job_id()), job) || job.task_groups().empty() ||
        job.task_groups(0).tasks().empty())
        return "";
    std::vector<std::string> words;
    for (const char* key : {"command", "args"})
        for (const auto* word : model::config_values(job.task_groups(0).tasks(0).config(), key))
            words.push_back(shell_word(replace_all(replace_all(text_of(*word), "$${", "${"), "%%{", "%{")));
    return join(words, " ");
}

void add_command_and_times(const Invocation& in, api::Client& client, const model::Run& run,
                           KeyValues& pairs) {
    if (auto command = run_command_text(client, run); !command.empty())
        pairs.emplace_back("Command", command);
    if (run.start_time() > 0) {
        const int64_t elapsed = (run.ended() ? run.finish_time() : in.io.clock()) - run.start_time();
        pairs.emplace_back("Run Time", format_duration(std::max<int64_t>(0, elapsed) / kSecond * kSecond));
    }
    if (run.time_limit() > 0) pairs.emplace_back("Time Limit", format_duration(run.time_limit()));
}

model::Run with_elapsed_times(model::Run run, int64_t now_ns) {
    for (auto& range : *run.mutable_indexes())
        if (range.status() == model::kRunRunning) range.set_finish_time(now_ns);
    return run;
}

// Prints why the run has failed or makes no progress. The queue explains a wait for capacity.
void show_run_problems(Invocation& in, api::Client& client, const model::Run& run) {
    const auto job = read_job_health(client, run.namespace_(), run.job_id());
    if (!job) return;
    auto problems = job_problems(job->health());
    if (job->health().queued() > 0 && run.counts().contains(std::string(model::kRunWaiting)))
        std::erase_if(problems, [](const JobProblem& problem) { return problem.alloc_id.empty(); });
    if (!problems.empty()) in.io.line(problems_with_advice(problems, in.io.width()));
}

int show_run(Invocation& in, api::Client& client) {
    RunRef ref;
    const auto whole = find_named_run(in, client, ref, false);
    if (!whole) return kExitError;
    const auto run = select_indexes(*whole, ref.indexes);
    if (!run) return fail_text(in, run.error());
    if (wants_data(in)) return print_data(in, model::json::encode(*run));
    KeyValues pairs = {{"ID", run->job_id()}, {"Namespace", run->namespace_()}};
    if (in.io.out_is_terminal) add_command_and_times(in, client, *run, pairs);
    std::ranges::move(run_facts(*run), std::back_inserter(pairs));
    if (!run->name().empty()) pairs.emplace_back("Name", run->name());
    pairs.emplace_back("Submitted", format_time(run->submit_time()));
    if (run->ended()) pairs.emplace_back("Ended", format_time(run->finish_time()));
    const auto shown = in.io.out_is_terminal ? with_elapsed_times(*run, in.io.clock()) : *run;
    in.io.line(key_values(pairs) + "\n\n" + indexes_table(shown, in.on("verbose")));
    if (in.io.out_is_terminal && !run->archived()) show_run_problems(in, client, *run);
    if (!run->usage().gpus().empty()) in.io.line("\n" + gpu_usage_table(*run));
    if (run->counts().contains(std::string(model::kRunWaiting)))
        if (const auto lines = queue_explanation(client, run->namespace_(), run->job_id(), in.io.clock());
            !lines.empty())
            in.io.line("\n" + join(lines, "\n"));
    if (run->archived()) in.io.line("\nThe job and its logs have been garbage-collected.");
    return kExitOk;
}

// An older agent ignores the filter.
Result<std::vector<model::Run>> unfinished_runs(api::Client& client, bool mine) {
    DROVER_TRY(auto runs,
               get_list<model::Run>(
                   client, "/v1/runs",
                   {{"mine", true_or_false(mine)}, {"unfinished", "true"}, {"per_page", "100000"}}));
    std::erase_if(runs, std::mem_fn(&model::Run::ended));
    return runs;
}

Status add_unfinished_runs(api::Client& client, bool mine, std::vector<model::Run>& runs) {
    std::set<std::pair<std::string, std::string>> listed;
    for (const auto& run : runs) listed.emplace(run.namespace_(), run.job_id());
    DROVER_TRY(auto unfinished, unfinished_runs(client, mine));
    for (auto& run : unfinished)
        if (!listed.contains({run.namespace_(), run.job_id()})) runs.push_back(std::move(run));
    return {};
}

int list_runs(Invocation& in) {
    constexpr int64_t kExportedRunsMax = 100'000;
    if (in.on("csv") && (wants_data(in) || !in.args.empty()))
        return usage_error(in, "-csv cannot be combined with -json, -t or a run");
    if (in.number("n") < 1)
        return usage_error(in, fmt::format("-n is {}, expected at least 1", in.number("n")));
    auto client = make_client(in);
    if (!client) return kExitError;
    if (!in.args.empty()) return show_run(in, *client);
    const int64_t limit = in.on("csv") && !in.given("n") ? kExportedRunsMax : in.number("n");
    const auto reply = client->get(
        "/v1/runs", {{"mine", true_or_false(in.on("mine"))}, {"per_page", std::to_string(limit)}});
    auto runs = reply ? read_list<model::Run>(reply->body) : Result<std::vector<model::Run>>(reply.error());
    if (!runs) return fail(in, "Error listing runs: {}", plain_error(runs.error()));
    if (wants_data(in)) return print_data(in, reply->body);
    if (runs->empty()) warn_of_unknown_namespace(in, *client);
    const bool is_cut = std::ssize(*runs) == limit;
    if (is_cut && !in.given("n"))
        if (const auto added = add_unfinished_runs(*client, in.on("mine"), *runs); !added)
            return fail(in, "Error listing runs: {}", plain_error(added.error()));
    const auto width = in.io.columns ? std::optional(in.io.width()) : std::nullopt;
    if (in.on("csv"))
        for (const auto& line : runs_csv(*runs)) in.io.data_line(line);
    else if (runs->empty())
        in.io.line("No runs");
    else
        in.io.line(
            runs_table(*runs, client->options().namespace_name == "*", in.io.clock(), width,
                       width ? queue_notes(*client, *runs, in.io.clock()) : std::vector<std::string>()));
    if (is_cut)
        in.io.warn_line(fmt::format("These are the latest {}{}; -n lists more.", limit,
                                    in.given("n") ? "" : ", and all unfinished runs"));
    return kExitOk;
}

int job_wait(Invocation& in) {
    auto client = make_client(in);
    RunRef ref;
    if (!client || !find_named_run(in, *client, ref, true)) return kExitNoResult;
    BlockPrinter printer(in.io, "");
    std::string shown;
    WaitReporter reporter;
    for (uint64_t index = 0;; std::this_thread::sleep_for(std::chrono::milliseconds(200))) {
        model::Run whole;
        const auto read = retry_through_outage(
            [&]() -> Status {
                DROVER_TRY(whole, get_run(*client, ref.job_id, ref.indexes.empty(), &index,
                                          reporter.limit_wait(kMinute) / kMillisecond));
                return {};
            },
            [&](std::string_view text) { in.io.warn_line(text); });
        const auto run = read ? select_indexes(std::move(whole), ref.indexes) : read.error();
        if (!run) return fail(in, "Error reading the run: {}", plain_error(run.error())), kExitNoResult;
        if (const auto counts = describe_counts(*run); std::exchange(shown, counts) != counts)
            printer.print(fmt::format("{}: {}", format_time(in.io.clock()), counts));
        if (!run->counts().contains(std::string(model::kRunWaiting)) ||
            run->counts().contains(std::string(model::kRunRunning)))
            reporter.reset();
        else
            for (const auto& line : reporter.poll(*client, *run, in.io.clock())) in.io.warn_line(line);
        if (!run->ended()) continue;
        in.io.line(fmt::format("Run {} {}", quoted(ref.indexes.empty() ? ref.job_id : in.args[0]),
                               describe_run(*run)));
        return exit_code_of(*run);
    }
}

// Returns true if the servers refused only because the run is someone else's, in a namespace whose members
// have no Unix users of their own. Those share their runs: `job stop` accepts the same prefix.
bool is_teammates_run(api::Client& client, const model::Run& run, const Error& error) {
    if (api::request_reason(error) != ErrorReason::NotRunOwner) return false;
    model::Namespace ns;
    return client.get_message("/v1/namespace/" + api::escape_segment(run.namespace_()), ns) &&
           ns.runs().users().empty();
}

// Asks on a terminal, and otherwise warns. Returns an exit code if the user declines.
std::optional<int> confirm_teammates_run(Invocation& in, const model::Run& run) {
    const auto fact = fmt::format("{} belongs to {}", quoted(run.job_id()), quoted(run.submitter()));
    if (in.io.in_is_terminal && in.io.out_is_terminal)
        return refusal(in, fmt::format("Run {}. Cancel it?", fact), "Nothing was cancelled");
    in.io.warn_line("Warning: run " + fact);
    return std::nullopt;
}

int control_run(Invocation& in) {
    static const std::map<std::string_view, std::string_view> kDone = {{"hold", "Held"},
                                                                       {"release", "Released"},
                                                                       {"retry", "Retrying"},
                                                                       {"requeue", "Requeued"},
                                                                       {"cancel", "Cancelled"}};
    auto client = make_client(in);
    RunRef ref;
    const auto run = client ? find_named_run(in, *client, ref, true) : std::nullopt;
    if (!run) return kExitError;
    const auto action = in.command().name.substr(in.command().name.find(' ') + 1);
    if (action == "cancel" && run->ended()) {
        in.io.line(fmt::format("Run {} has already ended: it {}", quoted(ref.job_id), describe_run(*run)));
        return kExitOk;
    }
    cluster::RunControlRequest request;
    request.set_action(std::string(action));
    request.set_group(in.text("group"));
    request.mutable_indexes()->Assign(ref.indexes.begin(), ref.indexes.end());
    request.set_all(action == "retry" && in.on("all"));
    // Whoever gives the full ID knows which run it is, and scripts rely on that.
    const auto typed = in.args[0].substr(0, ref.indexes.empty() ? std::string::npos : in.args[0].rfind('['));
    const bool is_exact = typed == ref.job_id, is_prefix = ref.job_id.starts_with(typed);
    request.set_only_own((action == "cancel" || action == "requeue") && !in.on("force") && !is_exact);
    cluster::RunControlResponse response;
    const auto path = "/v1/run/" + api::escape_segment(ref.job_id);
    auto sent = client->put_message(path, request, response);
    if (!sent && action == "cancel" && is_prefix && is_teammates_run(*client, *run, sent.error())) {
        if (const auto declined = confirm_teammates_run(in, *run)) return *declined;
        request.set_only_own(false);
        sent = client->put_message(path, request, response);
    }
    if (!sent)
        return fail(in, "Cannot {} {}: {}", action, quoted(in.args[0]),
                    plain_error(sent.error(), "submit-job"));
    in.io.line(fmt::format("{} {}", kDone.at(action), quoted(ref.indexes.empty() ? ref.job_id : in.args[0])));
    if (action == "hold" && run->counts().contains("running"))
        in.io.line("Indexes that have started keep running.");
    return kExitOk;
}

int cancel_runs(Invocation& in) {
    auto names = in.args;
    if (names.empty() != in.on("mine")) return usage_error(in, "This command takes either jobs or -mine");
    if (names.empty()) {
        auto client = make_client(in);
        if (!client) return kExitError;
        const auto runs = unfinished_runs(*client, true);
        if (!runs) return fail(in, "Error listing runs: {}", plain_error(runs.error()));
        for (const auto& run : *runs) names.push_back(run.job_id());
        if (names.empty()) in.io.line("You have no unfinished runs");
    }
    int code = kExitOk;
    for (const auto& name : names) {
        in.args = {name};
        code = std::max(code, control_run(in));
    }
    return code;
}

int requeue_run(Invocation& in) {
    if (!in.args.empty()) return control_run(in);
    if (environment_variable("NOMAD_ALLOC_ID").empty())
        return usage_error(in, "Outside a run, this command takes one argument: <job>");
    const auto requeued = requeue_own_run();
    return requeued ? kExitOk : fail(in, "Cannot requeue: {}", plain_error(requeued.error()));
}

constexpr Flag kOthersRun = {"force", kBool, "Allow a prefix or a number to select someone else's run."};
constexpr Flag kIndexGroup = {"group", kText, "The group of the indexes, if the job has several."};

Command control_command(std::string_view name, std::string_view synopsis, std::string_view description,
                        std::vector<Flag> flags = {}) {
    flags.push_back(kIndexGroup);
    return {.name = name,
            .synopsis = synopsis,
            .usage = "[options] <job>[[<indexes>]]",
            .description = description,
            .flags = std::move(flags),
            .args = one_argument("<job>"),
            .run = control_run,
            .destroys_work = name == "job retry"};
}

}  // namespace

std::vector<Command> run_commands() {
    return {
        {.name = "runs",
         .synopsis = "Lists waiting, running and finished batch jobs, or shows one",
         .usage = "[options] [<job>]",
         .description =
             "Shows each run's submitter, outcome and exit code, even after its job was garbage-collected.",
         .flags = {{"mine", kBool, "List only the runs that your token submitted."},
                   {"n", kInt, "How many of the latest runs to list; with -csv, all by default.", "100"},
                   {"csv", kBool, "Print the list as CSV, which \"drover sim -trace\" can replay."},
                   kJson,
                   kTemplate,
                   kVerbose},
         .args = {0, 1, "This command takes either no arguments or one: <job>"},
         .run = list_runs},
        {.name = "job wait",
         .synopsis = "Waits for a batch job, or for some of its indexes",
         .usage = "[options] <job>[[<indexes>]]",
         .description =
             "Name indexes as in sweep[3] or sweep[0-9,12].\n\nExits with 0 on success, with the "
             "command's exit code if it failed, with 124 at the time limit, and otherwise with 125.",
         .args = one_argument("<job>"),
         .run = job_wait,
         .client_error_exit = kExitNoResult},
        control_command(
            "job hold", "Keeps a batch job, or some of its indexes, from starting",
            "Name indexes as in sweep[3] or sweep[0-9,12]. Indexes that have started keep running."),
        control_command("job release", "Lets a held batch job, or some of its indexes, start",
                        "Name indexes as in sweep[3] or sweep[0-9,12]."),
        control_command("job retry", "Runs a batch job, or some of its indexes, again",
                        "Without indexes, reruns those that did not succeed. Named indexes, as in sweep[3] "
                        "or sweep[0-9,12], run again even if they succeeded.",
                        {{"all", kBool, "Also run the indexes that succeeded."}}),
        {.name = "job requeue",
         .synopsis = "Stops a running batch job, or some of its indexes, and queues it again",
         .usage = "[options] [<job>[[<indexes>]]]",
         .description = "The next attempt has a new time limit. Inside a run and without an argument, "
                        "requeues the caller's index or gang with the task's own identity.",
         .flags = {kIndexGroup, kOthersRun},
         .args = {0, 1, "This command takes either no arguments or one: <job>"},
         .run = requeue_run,
         .destroys_work = true},
        {.name = "job cancel",
         .synopsis = "Cancels batch jobs, or some of their indexes",
         .usage = "[options] <job>[[<indexes>]]...",
         .description = "Name indexes as in sweep[3] or sweep[0-9,12]. Without indexes, stops the job.",
         .flags = {kIndexGroup,
                   kOthersRun,
                   {"mine", kBool, "Cancel all of your unfinished runs in the namespace."}},
         .args = {0, kUnlimitedArgs},
         .run = cancel_runs,
         .destroys_work = true},
    };
}

}  // namespace drover::cli
