// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe.h"

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "base/uuid.h"

namespace drover::sdk::testing {
namespace {

constexpr char kAllocIdVariable[] = "NOMAD_ALLOC_ID";
constexpr int64_t kProcessAppearsNs = 2 * kSecond;
constexpr int64_t kWorkloadStableNs = 150 * kMillisecond;
constexpr int kWorkloadChangesMax = 20;

struct RecentProcess {
    uint64_t start_ticks;
    pid_t pid;
    pid_t parent;
    auto operator<=>(const RecentProcess&) const = default;
};

// Lists the live processes that started at or after `ticks`, oldest first.
std::vector<RecentProcess> processes_since(uint64_t ticks) {
    std::vector<RecentProcess> found;
    for (const std::string& entry : list_dir("/proc").value_or(std::vector<std::string>())) {
        const auto pid = static_cast<pid_t>(parse_int(entry).value_or(0));
        if (pid == 0) continue;
        const sys::ProcStat stat = sys::read_proc_stat(pid);
        if (stat.found && stat.state != 'Z' && stat.start_ticks >= ticks)
            found.push_back({stat.start_ticks, pid, stat.parent});
    }
    std::ranges::sort(found);
    return found;
}

}  // namespace

Result<Probe> Probe::create(Bench& bench) {
    Probe probe(bench);
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(probe.capabilities, plugin->capabilities().context("Capabilities"));
    DROVER_TRY(probe.task, bench.make_task(*bench.config().running, new_uuid()));
    probe.task.env[kAllocIdVariable] = probe.task.alloc_id;
    return probe;
}

bool Probe::has_own_root() const {
    return capabilities.fs_isolation == FsIsolation::Chroot ||
           capabilities.fs_isolation == FsIsolation::Image;
}

std::vector<ProcessView> Probe::processes() const {
    // An older process is not the task, even if the driver reports its PID: that may be another machine's.
    const std::vector<RecentProcess> recent = processes_since(start_ticks_);
    auto root = std::ranges::find(recent, reported_pid_, &RecentProcess::pid);
    if (root == recent.end())
        root = std::ranges::find_if(recent, [&](const RecentProcess& candidate) {
            const ProcessView process{candidate.pid};
            return process.environment().value_or(StringMap())[kAllocIdVariable] == task.alloc_id ||
                   same_inode(process.path("fd/1"), task.stdout_path);
        });
    if (root == recent.end()) return {};
    // Breadth first and youngest first, so that the oldest of the deepest processes comes last.
    std::vector<ProcessView> tree = {{root->pid}};
    for (size_t i = 0; i < tree.size() && i < recent.size(); ++i)
        for (auto child = recent.rbegin(); child != recent.rend(); ++child)
            if (child->parent == tree[i].pid) tree.push_back({child->pid});
    return tree;
}

ProcessView Probe::workload() const {
    const std::vector<ProcessView> tree = processes();
    return tree.empty() ? ProcessView{} : tree.back();
}

Verdict Probe::start() {
    if (::geteuid() != 0) return skipped("inspecting a task needs root");
    const Verdict no_process =
        skipped("the task has no process on this machine, or InspectTask lacks the attribute \"pid\"");
    std::optional<std::string>& known_name = bench_->workload_name();
    if (known_name == "") return no_process;

    DROVER_TRY(PluginProcess * plugin, bench_->plugin());
    start_ticks_ = static_cast<uint64_t>(sys::clock_ns(CLOCK_BOOTTIME) / (kSecond / ::sysconf(_SC_CLK_TCK)));
    if (auto started = plugin->start_task(task); !started) {
        rejected_ = answered(started.error());
        return std::move(started).error().context("StartTask");
    }
    reported_pid_ = bench_->task_pid(task.id);
    eventually([&] { return workload().pid != 0; }, kProcessAppearsNs);
    // A launcher may not have started the workload yet. Once its name is known, later tasks need not wait.
    std::string name = workload().name();
    for (int changes = 0; name != known_name && changes < kWorkloadChangesMax; ++changes) {
        if (!eventually([&] { return workload().name() != name; }, kWorkloadStableNs)) break;
        name = workload().name();
    }
    if (name.empty()) {
        DROVER_TRY(const TaskStatus status, plugin->inspect_task(task.id).context("InspectTask"));
        if (status.state == TaskState::Exited)
            return failed("the task exited with code {}; its stderr: {:?}", status.exit.exit_code,
                          bench_->printed_to_stderr(task.id).substr(0, 200));
    }
    if (!known_name || !name.empty()) known_name = name;
    return name.empty() ? no_process : Verdict();
}

Verdict Probe::expect(const Assertion& assertion, int64_t timeout_ns) {
    Verdict verdict = start();
    if (verdict.outcome != Outcome::Pass) return verdict;
    const auto holds = [&] {
        const ProcessView process = workload();
        if (process.pid == 0) {
            verdict = failed("the task exited; its stderr: {:?}",
                             bench_->printed_to_stderr(task.id).substr(0, 200));
            return false;
        }
        verdict = assertion(process);
        if (verdict.outcome != Outcome::Fail) return true;
        verdict.detail = fmt::format("process {} ({}): {}", process.pid, process.name(), verdict.detail);
        return false;
    };
    // Becoming ready can mean booting a virtual machine, so wait for it only if the assertion fails before.
    const auto ready = [&] {
        return bench_->printed(task.id).find(bench_->config().running->stdout_text) != std::string::npos;
    };
    eventually([&] { return holds() || ready() || bench_->stopped(); }, bench_->options().call_timeout_ns);
    if (verdict.outcome == Outcome::Fail) eventually(holds, timeout_ns);
    return verdict;
}

Verdict Probe::expect_unless_rejected(const Assertion& assertion) {
    const Verdict verdict = expect(assertion);
    return rejected_ ? skipped("the task does not run with this setting: {}", verdict.detail) : verdict;
}

}  // namespace drover::sdk::testing
