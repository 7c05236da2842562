// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe_run.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>

#include "base/files.h"
#include "base/strings.h"

namespace drover::sdk::testing {

struct ProbeRun::ExecKind {
    std::string_view name;
    bool streaming, tty;
};

namespace {

constexpr char kMarkedVariable[] = "DROVER_CHECK_MARK";
constexpr int64_t kProcessAppearsNs = 2 * kSecond;
constexpr int64_t kProcessesStableNs = 150 * kMillisecond;
constexpr int kProcessChangesMax = 20;
constexpr size_t kQuotedBytesMax = 200;

// Runs a command in the task. Returns its output, or an error if that is not the probe's report.
Result<ProbeReport> exec_for_report(PluginProcess& plugin, const std::string& task_id,
                                    const ExecRequest& request, bool streaming, int64_t timeout_ns) {
    ExecOutput output;
    if (streaming) {
        const auto session = plugin.exec_task_streaming(task_id, request);
        DROVER_TRY(output.exit, session->finish(timeout_ns));
        output.stdout_bytes = session->out();
        output.stderr_bytes = session->err();
    } else {
        DROVER_TRY(output, plugin.exec_task(task_id, request.command, timeout_ns));
    }
    ProbeReport report = ProbeReport::parse(output.stdout_bytes);
    if (report.is_complete()) return report;
    return make_error(Code::Internal, "exit code {} and the output {:?}", output.exit.exit_code,
                      trim(output.stderr_bytes + output.stdout_bytes).substr(0, kQuotedBytesMax));
}

std::set<std::string> file_names_below(const std::string& dir) {
    std::set<std::string> names;
    std::error_code error;
    for (std::filesystem::recursive_directory_iterator next(dir, error), end; !error && next != end;
         next.increment(error))
        names.insert(next->path().filename());
    return names;
}

Verdict needs_root() {
    return skipped("observing a task needs root");
}

// Matches the messages of runtimes and shells.
bool says_file_is_missing(const std::string& message) {
    const std::string text = to_lower(message);
    return text.find("no such file") != std::string::npos || text.find(": not found") != std::string::npos;
}

}  // namespace

Result<ProbeSupport> probe_support(Bench& bench) {
    std::optional<ProbeSupport>& known = bench.findings().probe;
    if (known) return *known;
    ProbeSupport support;
    for (const bool with_probe : {true, false}) {
        DROVER_TRY(SampleTask sample, SampleTask::create(bench));
        ProbeRun run(bench, sample);
        const Verdict started = with_probe ? run.start_probe() : run.start_unchanged();
        // A plugin that dies, or cannot start the task at all, has not answered the question.
        const bool is_inconclusive = started.outcome == Outcome::Fail && (!with_probe || !bench.running());
        if (is_inconclusive) return Error(Code::Internal, started.detail);
        DROVER_CHECK(bench.forget(sample.task.id));
        support.is_observable = started.outcome == Outcome::Pass;
        if (!with_probe || support.is_observable) break;
        support.probe_not_found = started.outcome == Outcome::Fail && says_file_is_missing(started.detail);
        support.no_probe_reason =
            started.outcome == Outcome::Skip
                ? started.detail
                : "the running task cannot run the probe in place of sleep: " + started.detail;
    }
    if (!support.no_probe_reason.empty())
        bench.note_untested("the task's own view of its environment, user, files, devices and signals",
                            support.no_probe_reason);
    return *(known = support);
}

ProbeRun::ProbeRun(Bench& bench, SampleTask& sample, ProbePlan plan)
    : bench_(bench), sample_(sample), files_(sample.task, std::move(plan)) {
    seen_.task.name = "the task";
}

ProbeRun::~ProbeRun() {
    if (!seen_.task.report || !seen_.task.report->has(probe::kCreate)) return;
    release_task();
    eventually([&] { return task_report().has(probe::kReleased); });
}

Verdict ProbeRun::start() {
    if (::geteuid() != 0) return needs_root();
    DROVER_TRY(const ProbeSupport support, probe_support(bench_));
    if (!support.is_observable) return not_asked();
    return support.no_probe_reason.empty() ? start_probe() : start_unchanged();
}

Verdict ProbeRun::start_with_probe() {
    if (::geteuid() != 0) return needs_root();
    DROVER_TRY(const ProbeSupport support, probe_support(bench_));
    return support.no_probe_reason.empty() ? start_probe() : not_asked();
}

Verdict ProbeRun::start_unless_rejected() {
    const Verdict verdict = start();
    return rejected_ ? skipped("the task does not run with this setting: {}", verdict.detail) : verdict;
}

Verdict ProbeRun::start_probe() {
    const auto placement = sample_.replace_sleep(files_.task_path());
    if (!placement)
        return skipped("the probe takes the place of sleep in the running task's config, which has none");
    is_main_process_ = *placement != SleepUse::InScript;
    DROVER_CHECK(files_.prepare(probe::kTaskRole));
    DROVER_CHECK(start_task());

    const auto has_reported = [&] { return task_report().is_complete(); };
    eventually([&] { return has_reported() || has_exited() || bench_.stopped(); },
               bench_.options().call_timeout_ns);
    if (exited_) return exit_failure();
    if (!has_reported())
        return failed("expected the report of {} in the task's stdout or local directory, found none",
                      files_.task_path());
    DROVER_TRY(seen_.task, inspect(probe::kTaskRole));
    seen_.task.name = "the task";
    seen_.task.report = task_report();
    DROVER_CHECK(observe_host());
    return {};
}

Verdict ProbeRun::start_unchanged() {
    if (::geteuid() != 0) return needs_root();
    DROVER_CHECK(start_task());
    // Nothing tells when a launcher has started the program, so wait until the processes stay the same.
    const auto names = [&] {
        std::vector<std::string> found;
        for (const pid_t pid : sample_.processes()) found.push_back(process_name(pid));
        return found;
    };
    eventually([&] { return !names().empty() || has_exited(); }, kProcessAppearsNs);
    for (int changes = 0; changes < kProcessChangesMax; ++changes)
        if (const auto before = names(); !eventually([&] { return names() != before; }, kProcessesStableNs))
            break;
    if (has_exited()) return exit_failure();
    DROVER_CHECK(observe_host());
    if (seen_.task_tree.empty()) return no_local_process();
    // Among several processes, nothing tells the job's program from its runtime.
    if (seen_.task_tree.size() == 1) seen_.task.process = seen_.task_tree.front();
    return {};
}

Status ProbeRun::start_task() {
    sample_.task.env[kMarkedVariable] = sample_.task.alloc_id;
    // A driver may pass on only PATH, through which the job would choose the programs that root runs.
    sample_.task.env["PATH"] += ":/" + sample_.task.alloc_id;
    seen_.config = sample_.task;
    seen_.capabilities = sample_.capabilities;
    DROVER_TRY(PluginProcess * plugin, bench_.plugin());
    auto started = plugin->start_task(sample_.task);
    rejected_ = !started && answered(started.error());
    DROVER_TRY(started_, std::move(started).context("StartTask"));
    sample_.reported_pid = bench_.task_pid(sample_.task.id);
    return {};
}

bool ProbeRun::has_exited() {
    const auto plugin = bench_.running();
    if (!plugin) return false;
    const auto status = (*plugin)->inspect_task(sample_.task.id);
    return exited_ = status && status->state == TaskState::Exited;
}

Verdict ProbeRun::exit_failure() {
    DROVER_TRY(PluginProcess * plugin, bench_.running());
    DROVER_TRY(const TaskStatus status, plugin->inspect_task(sample_.task.id).context("InspectTask"));
    return failed("the task exited with code {}; its stderr: {:?}", status.exit.exit_code,
                  trim(bench_.printed_to_stderr(sample_.task.id)).substr(0, kQuotedBytesMax));
}

Status ProbeRun::observe_host() {
    DROVER_TRY(seen_.host, HostProcess::read(::getpid()));
    for (const pid_t pid : sample_.processes())
        if (auto process = HostProcess::read(pid)) seen_.task_tree.push_back(std::move(*process));
    if (const auto& network = sample_.task.network_isolation) seen_.network_id = file_id(network->path);
    find_marked_processes();
    return {};
}

void ProbeRun::find_marked_processes() {
    const auto has_job_variable = [&](pid_t pid, const char* name) {
        return has_variable(pid, name, sample_.task.env.at(name));
    };
    for (const pid_t pid : sample_.recent_processes())
        if (!seen_.marked.contains(pid) &&
            (has_job_variable(pid, kMarkedVariable) || has_job_variable(pid, "PATH")))
            if (auto process = HostProcess::read(pid)) seen_.marked.emplace(pid, std::move(*process));
}

std::optional<pid_t> ProbeRun::find_probe(const std::string& role) const {
    for (const pid_t pid : sample_.recent_processes())
        if (process_name(pid) == files_.process_name(role)) return pid;
    return std::nullopt;
}

// Records the host's view of a probe that has followed its plan and waits for its release.
Result<Workload> ProbeRun::inspect(const std::string& role) const {
    Workload workload;
    if (const auto pid = find_probe(role)) {
        DROVER_TRY(workload.process, HostProcess::read(*pid));
    }
    const auto paths = files_.created_files(role);
    if (paths.empty()) return workload;
    const auto in_allocation = file_names_below(sample_.task.alloc_dir);
    for (const std::string& path : paths) {
        if (path_exists(path)) workload.files_on_host.insert(path);
        if (in_allocation.contains(path.substr(path.rfind('/') + 1)))
            workload.files_in_allocation.insert(path);
    }
    return workload;
}

ProbeReport ProbeRun::task_report() {
    // A driver may lose either copy.
    const std::string printed = bench_.printed(sample_.task.id),
                      stored = files_.report_text(probe::kTaskRole);
    return ProbeReport::parse(printed + "\n" + stored);
}

void ProbeRun::release_task() {
    files_.release(probe::kTaskRole);
}

Status ProbeRun::recover() {
    DROVER_TRY(PluginProcess * plugin, bench_.relaunch_after_kill());
    recovered_ = true;
    return plugin->recover_task(stored(started_)).context("RecoverTask");
}

Status ProbeRun::observe_execs() {
    static constexpr ExecKind kKinds[] = {{"ExecTask", false, false},
                                          {"ExecTaskStreaming", true, false},
                                          {"ExecTaskStreaming with a terminal", true, true}};
    bool& try_exec = bench_.findings().probe->try_exec;
    if (!sample_.capabilities.exec || !try_exec) return {};
    // An unchanged task may have to boot first.
    const auto is_ready = [&] {
        return bench_.printed(sample_.task.id).find(bench_.config().running->stdout_text) !=
               std::string::npos;
    };
    if (!seen_.task.report) eventually(is_ready, bench_.options().call_timeout_ns);
    for (const ExecKind& kind : kKinds) DROVER_CHECK(observe_exec(kind));
    try_exec = seen_.task.report || !seen_.execs.empty();
    if (!try_exec) return {};
    // A driver may keep the settings for exec only in memory.
    DROVER_CHECK(recover());
    for (const ExecKind& kind : kKinds) DROVER_CHECK(observe_exec(kind));
    return {};
}

Status ProbeRun::observe_exec(const ExecKind& kind) {
    const std::string name = fmt::format("{}{}", kind.name, recovered_ ? " after RecoverTask" : "");
    Result<Workload> exec = exec_probe(kind, files_.task_path());
    // A command that runs on the host by mistake finds the probe only under the host's path.
    if (!exec && files_.host_path() != files_.task_path())
        if (auto on_host = exec_probe(kind, files_.host_path())) exec = std::move(on_host);
    DROVER_CHECK(bench_.running());
    if (exec) {
        exec->name = name;
        seen_.execs.push_back(std::move(*exec));
        return {};
    }
    // A driver may lack terminals, and one that needs an exec block may accept only certain commands.
    const bool must_run_probe = seen_.task.report && !kind.tty && !bench_.options().config.exec;
    const std::string problem = "cannot run the probe: " + exec.error().message();
    if (must_run_probe)
        seen_.exec_errors.push_back(fmt::format("{} {}", name, problem));
    else
        bench_.note_untested(fmt::format("the confinement of {}", kind.name), "it " + problem);
    return {};
}

Result<Workload> ProbeRun::exec_probe(const ExecKind& kind, const std::string& program) {
    const std::string role = std::to_string(++execs_);
    DROVER_CHECK(files_.prepare(role));
    DROVER_TRY(PluginProcess * plugin, bench_.running());
    // A guest with a copy of its directory cannot tell when it is ready, so it is not made to wait.
    const bool is_hidden = seen_.task.is_guest() && files_.report_text(probe::kTaskRole).empty();
    if (is_hidden && program == files_.task_path()) files_.release(role);

    const int64_t timeout_ns = bench_.options().call_timeout_ns;
    const ExecRequest request{.command = {program, probe::kRoleFlag, role, kExecArgument}, .tty = kind.tty};
    auto report = std::async(std::launch::async, [&] {
        return exec_for_report(*plugin, sample_.task.id, request, kind.streaming, 2 * timeout_ns);
    });
    const auto is_waiting_or_over = [&] {
        if (is_hidden) find_marked_processes();
        return find_probe(role) || ProbeReport::parse(files_.report_text(role)).is_complete() ||
               report.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    };
    eventually(is_waiting_or_over, timeout_ns);
    find_marked_processes();
    Result<Workload> workload = inspect(role);
    files_.release(role);
    DROVER_TRY(ProbeReport reported, report.get());
    if (workload) workload->report = std::move(reported);
    return workload;
}

Verdict judge_report(Bench& bench, SampleTask& sample, ProbePlan plan,
                     const std::function<Verdict(const ProbeReport&)>& judge) {
    ProbeRun run(bench, sample, std::move(plan));
    const Verdict started = run.start_with_probe();
    return started.outcome == Outcome::Pass ? judge(run.task_report()) : started;
}

}  // namespace drover::sdk::testing
