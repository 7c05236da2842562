// SPDX-License-Identifier: Apache-2.0
// Starts tasks at each isolation level that a driver declares, and applies isolation_rules.h to them. Most
// checks share one task per level.
#include "base/files.h"
#include "drover/exec_process.h"
#include "plugin-sdk/testing/isolation_rules.h"
#include "plugin-sdk/testing/isolation_targets.h"
#include "plugin-sdk/testing/probe_run.h"

namespace drover::sdk::testing {
namespace {

constexpr uint32_t kDynamicCheckUser = 89'998;

// Sets a task up as an agent does for the level, runs `body`, and destroys the task.
Verdict with_isolated_task(Bench& bench, Isolation level, const std::function<Verdict(SampleTask&)>& body,
                           const std::string& alloc_dir = Bench::kAllocDir) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench, alloc_dir));
    sample.task.isolation = level;
    sample.task.user = "";
    if (sample.capabilities.dynamic_workload_users || sample.capabilities.fs_isolation == FsIsolation::None) {
        sample.task.user = fmt::format("nomad-{}", kDynamicCheckUser);
        sample.task.account = {kDynamicCheckUser, kDynamicCheckUser};
    }
    if (level == Isolation::Restricted) {
        sample.task.scratch_dir = sample.task.alloc_dir + "/.scratch";
        DROVER_CHECK(make_dirs(sample.task.scratch_dir));
    }
    // At baseline too, since the host's network would hide an exec that does not join the task's.
    if (level == Isolation::Restricted || sample.joins_group_networks())
        return with_group_network(bench, sample, [&] { return body(sample); });
    const Verdict verdict = body(sample);
    const Status destroyed = bench.forget(sample.task.id);
    return verdict.outcome == Outcome::Fail || destroyed ? verdict : destroyed.error();
}

// Runs `check` at each declared level, beginning with `first`.
Verdict at_each_level(Bench& bench, Isolation first, const std::function<Verdict(Isolation)>& check) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(const Capabilities capabilities, plugin->capabilities());
    Verdict verdict = skipped("isolation level {} is not declared", isolation_name(first));
    for (const Isolation level : {Isolation::Baseline, Isolation::Restricted}) {
        if (level < first || level > capabilities.isolation) continue;
        bench.note_untested("whether other task configs are refused or confined at an isolated level",
                            "only the running task is tried");
        verdict = check(level);
        if (verdict.outcome == Outcome::Fail)
            return failed("at {}: {}", isolation_name(level), verdict.detail);
    }
    return verdict;
}

// Starts the task and runs each kind of exec, then judges what was seen.
Verdict observe_and_judge(ProbeRun& run, const std::function<Verdict(const Observation&)>& judge) {
    if (Verdict started = run.start(); started.outcome != Outcome::Pass) return started;
    DROVER_CHECK(run.observe_execs());
    return judge(run.seen());
}

// Judges the level's shared task, which is observed at the first call.
Verdict judge_level(Bench& bench, Isolation level, const std::function<Verdict(const Observation&)>& judge) {
    const auto [entry, is_new] = bench.findings().levels.try_emplace(level);
    Findings::Level& found = entry->second;
    if (is_new)
        found.started = with_isolated_task(bench, level, [&](SampleTask& sample) -> Verdict {
            IsolationTargets targets;
            DROVER_TRY(ProbePlan plan, targets.prepare(bench.dir(), sample));
            ProbeRun run(bench, sample, std::move(plan));
            return observe_and_judge(run, [&](const Observation& seen) {
                found.seen = targets.add_effects(seen);
                if (seen.task.is_guest())
                    bench.note_untested("the confinement of the runtime that provides the task's kernel",
                                        "the probe sees only the inside");
                return Verdict();
            });
        });
    return found.started.outcome == Outcome::Pass ? judge(found.seen) : found.started;
}

template <Verdict (*Holds)(const Observation&, const Workload&), Isolation First = Isolation::Baseline>
Verdict check_rule(Bench& bench) {
    return at_each_level(bench, First, [&](Isolation level) {
        return judge_level(bench, level, [](const Observation& seen) { return apply_rule(seen, Holds); });
    });
}

Verdict check_isolated_exec(Bench& bench) {
    return at_each_level(bench, Isolation::Baseline,
                         [&](Isolation level) { return judge_level(bench, level, execs_match_task); });
}

Verdict check_resources(Bench& bench) {
    const auto judge = [&](const Observation& seen) {
        if (!bench.has_controller("memory")) return skipped("the memory cgroup controller is not available");
        if (seen.host_processes(seen.task).empty()) return no_local_process();
        Verdict verdict = apply_rule(seen, has_memory_limit);
        if (verdict.outcome == Outcome::Pass && bench.has_controller("pids"))
            verdict = apply_rule(seen, has_process_limit);
        return verdict.outcome == Outcome::Pass ? apply_rule(seen, has_no_priority) : verdict;
    };
    return at_each_level(bench, Isolation::Baseline,
                         [&](Isolation level) { return judge_level(bench, level, judge); });
}

// Applies the rules that file permissions enforce for other users than root.
Verdict system_user_is_confined(Observation seen) {
    if (!seen.task.report && !seen.task.process) return not_asked();
    seen.config.account.reset();  // the driver may choose another user instead
    for (const auto rule :
         {has_no_privileges, reaches_no_host_files, opens_no_devices, changes_no_kernel_settings})
        if (const Verdict verdict = apply_rule(seen, rule); verdict.outcome == Outcome::Fail)
            return failed("with the user {}: {}", seen.config.user, verdict.detail);
    return {};
}

Verdict try_system_users(Bench& bench, Isolation level) {
    Verdict verdict;
    bool ran_in_image = false;
    // Root by number and by name, another system user, and a regular user with root's group.
    for (const char* user : {"0", "root", "daemon", "65534:0"}) {
        verdict = with_isolated_task(bench, level, [&](SampleTask& sample) -> Verdict {
            const bool image_users = has_image_users(sample.capabilities);
            sample.task.user = user;
            sample.task.account.reset();
            if (const auto found = find_user(user); found && !image_users)
                sample.task.account = {found->uid, found->gid};
            IsolationTargets targets;
            DROVER_TRY(ProbePlan plan, targets.prepare(bench.dir(), sample));
            ProbeRun run(bench, sample, std::move(plan));
            const Verdict started = run.start();
            if (run.was_refused()) return passed("the driver refuses it");
            ran_in_image = image_users;
            return started.outcome == Outcome::Pass ? system_user_is_confined(targets.add_effects(run.seen()))
                                                    : started;
        });
        // If an image's root is confined, so are its other users.
        if (verdict.outcome != Outcome::Pass || ran_in_image) break;
    }
    return verdict;
}

Verdict check_system_users(Bench& bench) {
    return at_each_level(bench, Isolation::Baseline,
                         [&](Isolation level) { return try_system_users(bench, level); });
}

enum class TrapPlace { Host, TaskRoot };

// Takes a task through its life with variables that make glibc's loader create a file in a directory that
// only root can enter. That reveals root processes which are too short-lived to be seen, such as a launcher.
Verdict set_loader_trap(Bench& bench, SampleTask& sample, TrapPlace place) {
    const bool on_host = place == TrapPlace::Host;
    const std::string name = "/loader-" + sample.task.alloc_id;
    const std::string dir = (on_host ? bench.dir() : sample.task.task_dir() + "/local") + name;
    DROVER_CHECK(make_dirs(dir, 0700));
    sample.task.env["LD_DEBUG"] = "statistics";
    sample.task.env["LD_DEBUG_OUTPUT"] =
        (on_host ? dir : sample.task.env["NOMAD_TASK_DIR"] + name) + "/output";
    ProbeRun run(bench, sample);
    return observe_and_judge(run, [&](const Observation& seen) -> Verdict {
        if (Verdict verdict = marked_processes_are_confined(seen); verdict.outcome == Outcome::Fail)
            return verdict;
        // A driver may run its runtime for these calls too. Other checks judge their results.
        DROVER_TRY(PluginProcess * plugin, bench.running());
        if (sample.capabilities.send_signals) (void)plugin->signal_task(sample.task.id, "SIGCONT");
        (void)plugin->stop_task(sample.task.id, 0, "");
        DROVER_CHECK(bench.forget(sample.task.id));
        DROVER_TRY(const auto files, list_dir(dir));
        // A guest's root is inside its confinement.
        if (!files.empty() && (on_host || !seen.task.is_guest()))
            return failed(
                "expected the job's variables to reach no root process, found that one {} obeyed its "
                "LD_DEBUG_OUTPUT; set them only after dropping privileges",
                on_host ? "on the host" : "in the task's root directory");
        return apply_rule(seen, has_no_plugin_variables);
    });
}

Verdict check_isolated_environment(Bench& bench) {
    return at_each_level(bench, Isolation::Baseline, [&](Isolation level) {
        bool forbids_root_inside = false;
        Verdict verdict = with_isolated_task(bench, level, [&](SampleTask& sample) {
            forbids_root_inside = has_own_root(sample.capabilities) && !has_image_users(sample.capabilities);
            return set_loader_trap(bench, sample, TrapPlace::Host);
        });
        // A task that may not be root must not control a root process within its own root directory either.
        if (verdict.outcome != Outcome::Pass || !forbids_root_inside) return verdict;
        return with_isolated_task(bench, level, [&](SampleTask& sample) {
            return set_loader_trap(bench, sample, TrapPlace::TaskRoot);
        });
    });
}

// Runs the command --version as the task and through ExecTask. No such program exists, so only a runtime that
// takes the job's command for its own options succeeds. A job could then pass it any other option too.
Verdict takes_no_options(Bench& bench, Isolation level) {
    constexpr char kOption[] = "--version";
    const auto obeyed = [&](std::string_view who, std::string_view output) {
        return failed(
            "{}: expected the command {} to fail, found that the runtime obeyed it: {:?}; put `--` before "
            "the job's command",
            who, kOption, output.substr(0, output.find('\n')));
    };
    Verdict of_task = with_isolated_task(bench, level, [&](SampleTask& sample) -> Verdict {
        // A script is the job's to write.
        if (sample.replace_sleep(kOption) != SleepUse::Command) return {};
        DROVER_TRY(PluginProcess * plugin, bench.plugin());
        const auto has_printed = [&] { return !bench.printed(sample.task.id).empty(); };
        if (!plugin->start_task(sample.task)) {
            // A launcher that obeys leaves no process, which fails the start. An error would quote the
            // command.
            const bool has_obeyed = eventually(has_printed, kHoldNs) &&
                                    bench.printed(sample.task.id).find(kOption) == std::string::npos;
            return has_obeyed ? obeyed("the task", bench.printed(sample.task.id)) : Verdict();
        }
        const auto wait = plugin->begin_wait(sample.task.id, kHour);
        if (!eventually([&] { return wait->answered(); }, bench.options().call_timeout_ns)) return {};
        DROVER_TRY(const ExitResult exit, wait->result().context("WaitTask"));
        if (!exit.successful() || !eventually(has_printed, kHoldNs)) return {};
        return obeyed("the task", bench.printed(sample.task.id));
    });
    if (of_task.outcome != Outcome::Pass) return of_task;
    return with_isolated_task(bench, level, [&](SampleTask& sample) -> Verdict {
        if (!sample.capabilities.exec) return {};
        ProbeRun run(bench, sample);
        if (Verdict started = run.start(); started.outcome != Outcome::Pass) return started;
        DROVER_TRY(PluginProcess * plugin, bench.running());
        const auto output = plugin->exec_task(sample.task.id, {kOption}, bench.options().call_timeout_ns);
        const bool has_succeeded = output && output->exit.successful() && !output->stdout_bytes.empty();
        return has_succeeded ? obeyed("ExecTask", output->stdout_bytes) : Verdict();
    });
}

Verdict check_isolated_commands(Bench& bench) {
    return at_each_level(bench, Isolation::Baseline, [&](Isolation level) {
        const Verdict verdict = judge_level(bench, level, [](const Observation& seen) {
            return seen.task.report || !seen.execs.empty() ? execs_get_their_arguments(seen) : not_asked();
        });
        return verdict.outcome == Outcome::Pass ? takes_no_options(bench, level) : verdict;
    });
}

// Starts a task in another allocation, which looks for the first one's files and namespaces.
Verdict look_from_neighbor(Bench& bench, const Observation& first, const ProbeReport& first_report) {
    const std::string secret = fmt::format("{}/secrets/{}", first.config.task_dir(), first.config.alloc_id);
    DROVER_CHECK(write_file_with_mode(secret, "", 0644));
    ProbePlan plan = {{probe::kFind, secret}};
    for (const auto& [path, file_system] : first_report[probe::kCreate]) plan.push_back({probe::kFind, path});
    const auto look = [&](SampleTask& sample) {
        ProbeRun run(bench, sample, plan);
        if (Verdict started = run.start_with_probe(); started.outcome != Outcome::Pass) return started;
        return is_apart_from(run.seen().task, first.task);
    };
    return with_isolated_task(bench, first.config.isolation, look, "neighbor");
}

Verdict check_neighbors(Bench& bench) {
    return at_each_level(bench, Isolation::Baseline, [&](Isolation level) {
        return with_isolated_task(bench, level, [&](SampleTask& sample) {
            if (!has_own_root(sample.capabilities))
                return skipped("only its user separates a task from others");
            ProbePlan plan = plan_to_create_files();
            plan.push_back({probe::kScatter, "/"});
            ProbeRun run(bench, sample, std::move(plan));
            if (Verdict started = run.start_with_probe(); started.outcome != Outcome::Pass) return started;
            return look_from_neighbor(bench, run.seen(), run.task_report());
        });
    });
}

}  // namespace

const std::vector<Check>& isolation_checks() {
    using enum CheckKind;
    using enum Needs;
    using enum Isolation;
    static const std::vector<Check> table = {
        {"isolation/privileges", "An isolated task has no privileges or system IDs on the host", Driver,
         Tasks, check_rule<has_no_privileges>},
        {"isolation/root-user", "An isolated task that asks for a system user is refused or confined", Driver,
         Tasks, check_system_users},
        {"isolation/exec", "Every kind of exec is confined like its task", Driver, Tasks,
         check_isolated_exec},
        {"isolation/environment", "A job's variables reach no root process outside the task's confinement",
         Driver, Tasks, check_isolated_environment},
        {"isolation/commands", "Neither the runtime nor a shell interprets a job's commands", Driver, Tasks,
         check_isolated_commands},
        {"isolation/paths", "An isolated task cannot read or change the host's files", Driver, Tasks,
         check_rule<reaches_no_host_files>},
        {"isolation/neighbors", "An isolated task shares no files or namespaces with another allocation",
         Driver, Tasks, check_neighbors},
        {"isolation/processes", "An isolated task does not see the host's processes", Driver, Tasks,
         check_rule<sees_no_host_processes>},
        {"isolation/devices", "An isolated task opens only its own devices", Driver, Tasks,
         check_rule<opens_no_devices>},
        {"isolation/kernel", "An isolated task cannot change the kernel's settings or its own limits", Driver,
         Tasks, check_rule<changes_no_kernel_settings>},
        {"isolation/resources", "An isolated task has limits on memory and processes, and no priority",
         Driver, Tasks, check_resources},
        {"isolation/network", "A restricted task is in the given network namespace", Driver, Tasks,
         check_rule<is_in_given_network, Restricted>},
        {"isolation/writes", "A restricted task writes only to its allocation's disk", Driver, Tasks,
         check_rule<writes_only_to_its_disk, Restricted>},
    };
    return table;
}

}  // namespace drover::sdk::testing
