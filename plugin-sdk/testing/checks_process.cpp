// SPDX-License-Identifier: Apache-2.0
// Checks that a task gets its environment, output streams and user, and that exec runs inside the task.
#include <unistd.h>

#include "base/strings.h"
#include "drover/process_task.h"
#include "plugin-sdk/testing/isolation_rules.h"
#include "plugin-sdk/testing/probe_run.h"

namespace drover::sdk::testing {
namespace {

constexpr char kPasswdFile[] = "/etc/passwd";

Verdict check_environment(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    sample.task.env["NOMAD_META_check"] = "two words, 'single' \"double\" $HOME a=b #c";
    return judge_report(bench, sample, {}, [&](const ProbeReport& report) {
        for (const auto& [name, value] : sample.task.env) {
            if (name == "PATH") continue;  // An image or a runtime may set its own.
            const auto found = report.value(probe::kVariable, name);
            if (!found) return failed("expected the variable {}, found it unset", name);
            if (*found != value) return failed("{}: expected {:?}, found {:?}", name, value, *found);
        }
        return Verdict();
    });
}

Verdict check_plugin_environment(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    ProbeRun run(bench, sample);
    const Verdict started = run.start_with_probe();
    return started.outcome == Outcome::Pass ? has_no_plugin_variables(run.seen(), run.seen().task) : started;
}

Verdict check_arguments(Bench& bench) {
    // A shell that interpreted this would change it, whichever quotes are around it, and run nothing else.
    const std::string argument = R"(two  words 'single' "double" $HOME)";
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!sample.replace_sleep_argument(argument))
        return skipped("the running task's config has no list of arguments that ends with sleep's duration");
    return judge_report(bench, sample, {}, [&](const ProbeReport& report) {
        if (report.value(probe::kArgument, argument)) return Verdict();
        const StringMap& found = report[probe::kArgument];
        return failed("expected the argument {:?} unchanged, found {:?}; pass it to no shell, or escape it",
                      argument, found.empty() ? "" : found.begin()->first);
    });
}

template <int Descriptor>
Verdict check_output_stream(Bench& bench) {
    constexpr bool kStdout = Descriptor == STDOUT_FILENO;
    const std::string_view stream = kStdout ? "stdout" : "stderr";
    const std::string_view text = kStdout ? probe::kLinePrefix : trim(probe::kStderrLine);
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (sample.capabilities.disable_log_collection) return skipped("disable_log_collection is declared");
    const auto in_stdout = [&] { return bench.printed(sample.task.id).find(text) != std::string::npos; };
    const auto in_stderr = [&] {
        return bench.printed_to_stderr(sample.task.id).find(text) != std::string::npos;
    };
    return judge_report(bench, sample, {}, [&](const ProbeReport& /*report*/) {
        if (!eventually([&] { return in_stdout() || in_stderr(); }))
            return failed("expected its {0} in {0}_path, found nothing", stream);
        if (kStdout ? in_stderr() : in_stdout())
            return failed("expected its {0} only in {0}_path, found it in the other FIFO", stream);
        return Verdict();
    });
}

// Drivers look a user up either on the host or in the task's image.
Verdict runs_as(const ProbeReport& report, const std::string& user) {
    DROVER_TRY(const Credentials found, Credentials::parse(report[probe::kStatus]));
    const auto has_ids = [&](uint32_t uid, uint32_t gid) {
        return found.uids == std::set{uid} && found.gids == std::set{gid};
    };
    const auto on_host = find_user(user);
    bool matches = on_host && has_ids(on_host->uid, on_host->gid);
    for (const std::string& line : split(report.value(probe::kRead, kPasswdFile).value_or(""), '\n'))
        if (const auto fields = split(line, ':'); fields.size() > 3 && fields[0] == user)
            matches |= has_ids(static_cast<uint32_t>(parse_int(fields[2]).value_or(-1)),
                               static_cast<uint32_t>(parse_int(fields[3]).value_or(-1)));
    if (!matches) return failed("expected user {} and its group, found {}", user, describe_ids(found));
    return passed("{}", user);
}

Verdict check_user(Bench& bench) {
    const ProbePlan plan = {{probe::kRead, kPasswdFile}};
    // Asking for the driver's default user would prove nothing.
    std::string user = "nobody";
    DROVER_TRY(SampleTask unchanged, SampleTask::create(bench));
    const Verdict asked = judge_report(bench, unchanged, plan, [&](const ProbeReport& report) {
        if (runs_as(report, user).outcome == Outcome::Pass) user = "daemon";
        return Verdict();
    });
    if (asked.outcome != Outcome::Pass) return asked;
    DROVER_CHECK(bench.forget(unchanged.task.id));

    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    sample.task.user = user;
    ProbeRun run(bench, sample, plan);
    const Verdict started = run.start_unless_rejected();
    return started.outcome == Outcome::Pass ? runs_as(run.task_report(), user) : started;
}

Verdict check_dynamic_user(Bench& bench) {
    constexpr uint32_t kUid = 89'999;
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!sample.capabilities.dynamic_workload_users) return skipped("dynamic_workload_users is not declared");
    sample.task.user = fmt::format("nomad-{}", kUid);
    return judge_report(bench, sample, {}, [&](const ProbeReport& report) -> Verdict {
        DROVER_TRY(const Credentials found, Credentials::parse(report[probe::kStatus]));
        if (found.uids == std::set{kUid}) return {};
        return failed("user {}: expected UID {}, found {}", sample.task.user, kUid, describe_ids(found));
    });
}

Verdict check_exec(Bench& bench) {
    Verdict verdict;
    // A task that is root would hide an exec that ignores the user. Not every driver can apply one.
    for (const std::string& user : {std::string("nobody"), bench.config().running->user}) {
        DROVER_TRY(SampleTask sample, SampleTask::create(bench));
        if (!sample.capabilities.exec) return skipped("exec is not declared");
        sample.task.user = user;
        ProbeRun run(bench, sample);
        verdict = run.start();
        if (run.was_refused()) continue;
        if (verdict.outcome != Outcome::Pass) break;
        DROVER_CHECK(run.observe_execs());
        return execs_match_task(run.seen());
    }
    return verdict;
}

}  // namespace

const std::vector<Check>& process_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"runtime/environment", "The task gets its environment variables unchanged", Driver, Tasks,
         check_environment},
        {"runtime/plugin-environment", "The task does not inherit the plugin's environment", Driver, Tasks,
         check_plugin_environment},
        {"runtime/arguments", "The task gets its arguments unchanged", Driver, Tasks, check_arguments},
        {"runtime/stdout", "The task's stdout reaches stdout_path", Driver, Tasks,
         check_output_stream<STDOUT_FILENO>},
        {"runtime/stderr", "The task's stderr reaches stderr_path", Driver, Tasks,
         check_output_stream<STDERR_FILENO>},
        {"runtime/user", "The task runs as the given user", Driver, Tasks, check_user},
        {"runtime/dynamic-user", "The user nomad-N has the UID N", Driver, Tasks, check_dynamic_user},
        {"runtime/exec", "Every kind of exec has the task's user, root directory and network", Driver, Tasks,
         check_exec},
    };
    return table;
}

}  // namespace drover::sdk::testing
