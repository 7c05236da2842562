// SPDX-License-Identifier: Apache-2.0
// Checks that a task's process gets its environment, output streams, user and signals.
#include <fcntl.h>
#include <unistd.h>

#include "base/files.h"
#include "base/strings.h"
#include "drover/process_task.h"
#include "plugin-sdk/testing/probe.h"

namespace drover::sdk::testing {
namespace {

Verdict check_environment(Bench& bench) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    probe.task.env["NOMAD_META_check"] = "two words, 'single' \"double\" $HOME a=b #c";
    return probe.expect([&](const ProcessView& process) -> Verdict {
        DROVER_TRY(const StringMap found, process.environment());
        for (const auto& [name, value] : probe.task.env) {
            if (name == "PATH") continue;  // An image or a runtime may set its own.
            const auto variable = found.find(name);
            if (variable == found.end()) return failed("expected the variable {}, found it unset", name);
            if (variable->second != value)
                return failed("{}: expected {:?}, found {:?}", name, value, variable->second);
        }
        return {};
    });
}

// Writes to the process's own descriptor, so the line takes the same path as the task's output.
template <int Descriptor>
Verdict check_output_stream(Bench& bench) {
    constexpr bool kStdout = Descriptor == STDOUT_FILENO;
    const std::string_view stream = kStdout ? "stdout" : "stderr";
    DROVER_TRY(Probe probe, Probe::create(bench));
    if (probe.capabilities.disable_log_collection) return skipped("disable_log_collection is declared");
    const std::string line = fmt::format("drover-check {}", stream);
    const auto arrives = [&](const ProcessView& process) -> Verdict {
        const std::string path = process.path(fmt::format("fd/{}", Descriptor));
        // O_RDWR avoids SIGPIPE if the driver has closed its end.
        const UniqueFd output(::open(path.c_str(), O_RDWR | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
        if (!output && errno == ENXIO)
            return skipped("the task's {} is a socket, which cannot be reopened", stream);
        if (!output) return Error::from_errno(path);
        DROVER_CHECK(write_all(output.get(), line + "\n"));
        const bool in_stdout = bench.printed(probe.task.id).find(line) != std::string::npos;
        const bool in_stderr = bench.printed_to_stderr(probe.task.id).find(line) != std::string::npos;
        if (kStdout ? in_stderr : in_stdout)
            return failed("expected its {0} only in {0}_path, found it in the other FIFO", stream);
        if (!in_stdout && !in_stderr) return failed("expected its {0} in {0}_path, found nothing", stream);
        return {};
    };
    return probe.expect(arrives, 5 * kSecond);
}

// Drivers look a user up either on the host or in the task's image.
Verdict runs_as(const ProcessView& process, const std::string& user) {
    DROVER_TRY(const int64_t uid, process.uid());
    DROVER_TRY(const int64_t gid, process.gid());
    const auto on_host = find_user(user);
    bool matches = on_host && on_host->uid == uid && on_host->gid == gid;
    for (const std::string& line : split(process.read("/etc/passwd").value_or(""), '\n'))
        if (const auto fields = split(line, ':'); fields.size() > 3 && fields[0] == user)
            matches |= parse_int(fields[2]) == uid && parse_int(fields[3]) == gid;
    if (!matches) return failed("expected user {} and its group, found UID {} and GID {}", user, uid, gid);
    return passed("{}", user);
}

Verdict check_user(Bench& bench) {
    // Asking for the driver's default user would prove nothing.
    std::string user = "nobody";
    DROVER_TRY(Probe unchanged, Probe::create(bench));
    const Verdict started = unchanged.expect([&](const ProcessView& process) {
        if (runs_as(process, user).outcome == Outcome::Pass) user = "daemon";
        return Verdict();
    });
    if (started.outcome != Outcome::Pass) return started;
    DROVER_CHECK(bench.forget(unchanged.task.id));

    DROVER_TRY(Probe probe, Probe::create(bench));
    probe.task.user = user;
    return probe.expect_unless_rejected([&](const ProcessView& process) { return runs_as(process, user); });
}

Verdict check_dynamic_user(Bench& bench) {
    constexpr int64_t kUid = 89'999;
    DROVER_TRY(Probe probe, Probe::create(bench));
    if (!probe.capabilities.dynamic_workload_users) return skipped("dynamic_workload_users is not declared");
    probe.task.user = fmt::format("nomad-{}", kUid);
    return probe.expect([&](const ProcessView& process) -> Verdict {
        DROVER_TRY(const int64_t uid, process.uid());
        return uid == kUid ? Verdict()
                           : failed("user {}: expected UID {}, found {}", probe.task.user, kUid, uid);
    });
}

// Uses SIGKILL, the only signal with the same effect on every program.
Verdict check_signal_delivery(Bench& bench) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    if (!probe.capabilities.send_signals) return skipped("send_signals is not declared");
    if (Verdict started = probe.start(); started.outcome != Outcome::Pass) return started;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    const std::vector<ProcessView> processes = probe.processes();
    DROVER_CHECK(plugin->signal_task(probe.task.id, "SIGKILL").context("SignalTask SIGKILL"));
    if (!eventually([&] { return !std::ranges::all_of(processes, Bench::lives, &ProcessView::pid); }))
        return failed("expected SignalTask with SIGKILL to end the task, found it running");
    return {};
}

}  // namespace

const std::vector<Check>& process_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"runtime/environment", "The task gets its environment variables unchanged", Driver, Tasks,
         check_environment},
        {"runtime/stdout", "The task's stdout reaches stdout_path", Driver, Tasks,
         check_output_stream<STDOUT_FILENO>},
        {"runtime/stderr", "The task's stderr reaches stderr_path", Driver, Tasks,
         check_output_stream<STDERR_FILENO>},
        {"runtime/user", "The task runs as the given user", Driver, Tasks, check_user},
        {"runtime/dynamic-user", "The user nomad-N has the UID N", Driver, Tasks, check_dynamic_user},
        {"runtime/signals", "SignalTask reaches the task", Driver, Tasks, check_signal_delivery},
    };
    return table;
}

}  // namespace drover::sdk::testing
