// SPDX-License-Identifier: Apache-2.0
// Each test begins with a correct container and one exec, and changes one thing. tests/conformance has real
// careless drivers; this file adds the cases that would need other runtimes.
#include "plugin-sdk/testing/isolation_rules.h"

#include <gtest/gtest.h>

namespace drover::sdk::testing {
namespace {

constexpr uint64_t kSysAdmin = 1 << 21, kChown = 1;

// Parses report lines that lack their prefix.
ProbeReport report_of(const std::vector<std::string>& lines) {
    std::string text;
    for (const std::string& line : lines) text += probe::kLinePrefix + line + "\n";
    return ProbeReport::parse(text);
}

Workload guest_with_id(const std::string& id) {
    return {
        .name = "a guest",
        .report = report_of({"status Uid " + id, "status Gid " + id, "status CapPrm 0", "status CapBnd 0"})};
}

::testing::AssertionResult has_result(const Verdict& verdict, Outcome outcome, std::string_view text = "") {
    if (verdict.outcome == outcome && verdict.detail.find(text) != std::string::npos)
        return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << static_cast<int>(verdict.outcome) << ": " << verdict.detail;
}

class IsolationRules : public ::testing::Test {
 protected:
    IsolationRules() {
        seen.config.isolation = Isolation::Baseline;
        seen.capabilities = {.exec = true, .fs_isolation = FsIsolation::Image, .host_users = true};
        seen.host.pid = 7;
        seen.host.name = "drover";
        seen.host.credentials = {.uids = {0}, .gids = {0}, .permitted = kSysAdmin};
        seen.host.priority_limits = {{"rtprio", 0}, {"nice", 0}};
        HostProcess process;
        for (const char* kind : {"root", "mnt", "pid", "ipc", "net", "user"}) {
            seen.host.scopes[kind] = "host";
            process.scopes[kind] = "task";
        }
        process.scopes["user"] = "host";
        process.credentials = {.uids = {65534}, .gids = {65534}, .no_new_privileges = true};
        seen.task = {.name = "the task", .report = ProbeReport(), .process = process};
        seen.execs = {{.name = "exec", .report = ProbeReport(), .process = process}};
    }

    HostProcess& task() { return seen.task.process.value(); }
    HostProcess& exec() { return seen.execs[0].process.value(); }
    Verdict with_report(const Rule& rule, const std::vector<std::string>& lines) {
        seen.execs[0].report = report_of(lines);
        return apply_rule(seen, rule);
    }

    Observation seen;
};

using enum Outcome;

TEST_F(IsolationRules, OnlyAnImagesUserMayBeRootAndOnlyAtBaseline) {
    task().credentials = {.uids = {0}, .gids = {0}, .permitted = kChown};
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Fail, "UID 0"));
    seen.capabilities.host_users = false;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Pass));
    task().credentials.bounding = kSysAdmin;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Fail, "can gain the capabilities 0x200000"));
    seen.config.isolation = Isolation::Restricted;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Fail, "UID 0"));
}

TEST_F(IsolationRules, ATaskWithoutARootNeedsItsOwnUser) {
    seen.capabilities.fs_isolation = FsIsolation::None;
    seen.config.user = "nomad-80000";
    seen.config.account = {80000, 80000};
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Fail, "expected the user nomad-80000"));
}

TEST_F(IsolationRules, AGuestIsJudgedByItsOwnReport) {
    seen.task = seen.execs[0] = guest_with_id("65534");
    seen.task_tree = {seen.host};  // its runtime is root
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Pass));
    EXPECT_TRUE(has_result(execs_match_task(seen), Pass));
    seen.execs[0] = guest_with_id("0");
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Fail, "UID 0"));
    EXPECT_TRUE(has_result(execs_match_task(seen), Fail, "found UID 0"));
}

TEST_F(IsolationRules, ExecMustEnterAGuest) {
    seen.task = guest_with_id("65534");
    EXPECT_TRUE(has_result(execs_match_task(seen), Fail, "found it on the host"));
}

TEST_F(IsolationRules, ExecMayNotHaveMoreGroupsOrTheHostsNamespaces) {
    EXPECT_TRUE(has_result(execs_match_task(seen), Pass));
    exec().scopes["ipc"] = "host";
    EXPECT_TRUE(has_result(execs_match_task(seen), Fail, "ipc namespace"));
    exec().credentials.groups = {2000};
    EXPECT_TRUE(has_result(execs_match_task(seen), Fail, "GID 2000"));
}

TEST_F(IsolationRules, ExecMayNotHaveALimitOfItsOwn) {
    task().memory_limits = {{"/task", 256}};
    exec().memory_limits = {{"/exec", 256}};
    EXPECT_TRUE(has_result(execs_match_task(seen), Fail, "cgroups"));
    exec().memory_limits["/task"] = 256;
    EXPECT_TRUE(has_result(execs_match_task(seen), Pass));
}

TEST_F(IsolationRules, OnlyAContainersRootMayHaveTheJobsVariables) {
    HostProcess& marked = seen.marked[1] = task();
    marked.credentials = {.uids = {0}, .gids = {0}, .permitted = kChown};
    EXPECT_TRUE(has_result(marked_processes_are_confined(seen), Pass));
    marked.credentials.permitted = kSysAdmin;
    EXPECT_TRUE(has_result(marked_processes_are_confined(seen), Fail, "which is root"));
    marked.credentials.permitted = 0;
    seen.task = guest_with_id("65534");
    EXPECT_TRUE(has_result(marked_processes_are_confined(seen), Fail, "which is root"));
}

TEST_F(IsolationRules, TheHostsDirectoriesAndSocketsAreOutOfReach) {
    EXPECT_TRUE(
        has_result(with_report(reaches_no_host_files, {"socket /run/docker.sock "}), Fail, "docker.sock"));
    seen.task.files_on_host = {"/usr/file"};
    EXPECT_TRUE(has_result(apply_rule(seen, reaches_no_host_files), Fail, "write to the host's /usr/"));
    seen.capabilities.fs_isolation = FsIsolation::None;
    EXPECT_TRUE(has_result(apply_rule(seen, reaches_no_host_files), Pass));
}

TEST_F(IsolationRules, OnlyAtBaselineMayASetuidFileStayInAVolume) {
    seen.left_setuid_root_file = true;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Pass));
    seen.config.isolation = Isolation::Restricted;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_privileges), Fail, "setuid-root"));
}

TEST_F(IsolationRules, AnImageMayHaveItsOwnShadowFile) {
    seen.private_file_version = "700:5";
    EXPECT_TRUE(has_result(with_report(reaches_no_host_files, {"match /etc/shadow 80:5"}), Pass));
    EXPECT_TRUE(has_result(with_report(reaches_no_host_files, {"match /etc/shadow 700:5"}), Fail));
}

TEST_F(IsolationRules, OnlyStandardDevicesAreAllowed) {
    EXPECT_TRUE(
        has_result(with_report(opens_no_devices, {"device /dev/null c259", "open /dev/null 5:4"}), Pass));
    EXPECT_TRUE(has_result(with_report(opens_no_devices, {"device /dev/kvm c2792"}), Fail, "/dev/kvm"));
    EXPECT_TRUE(has_result(with_report(opens_no_devices, {"device /dev/ram3 b259"}), Fail, "/dev/ram3"));
    EXPECT_TRUE(has_result(with_report(opens_no_devices, {"mknod /tmp/node "}), Fail, "create and open"));
}

TEST_F(IsolationRules, MaskedFilesAndOwnCgroupsMayBeWritable) {
    const Rule rule = changes_no_kernel_settings;
    seen.cgroup_control_files = {"9:1"};
    EXPECT_TRUE(has_result(with_report(rule, {"open /dev/null 5:4", "open /proc/sysrq-trigger 5:4"}), Pass));
    EXPECT_TRUE(has_result(with_report(rule, {"open /dev/null 5:4", "open /proc/sysrq-trigger 3:8"}), Fail));
    EXPECT_TRUE(has_result(with_report(rule, {"open /sys/fs/cgroup/memory.max 9:2"}), Pass));
    EXPECT_TRUE(has_result(with_report(rule, {"open /sys/fs/cgroup/memory.max 9:1"}), Fail));
}

TEST_F(IsolationRules, TheHostsProcMayNotBeMounted) {
    EXPECT_TRUE(has_result(with_report(sees_no_host_processes, {"read /proc/7/stat 7%20(init)"}), Pass));
    EXPECT_TRUE(has_result(with_report(sees_no_host_processes, {"read /proc/7/stat 7%20(drover)"}), Fail));
}

TEST_F(IsolationRules, ATaskHasNoPriority) {
    EXPECT_TRUE(has_result(with_report(has_no_priority, {"limit rtprio -1"}), Fail, "rtprio"));
    EXPECT_TRUE(has_result(with_report(has_no_priority, {"limit nice 40"}), Fail, "nice"));
    seen.host.priority_limits["nice"] = 40;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_priority), Pass));
    task().oom_score_adj = -500;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_priority), Fail, "oom_score_adj"));
}

TEST_F(IsolationRules, AGuestsLimitsAreThoseOfItsSandboxAndNotOfItsSupervisor) {
    seen.task = seen.execs[0] = guest_with_id("65534");
    seen.task_tree = {seen.host, seen.host};
    HostProcess &supervisor = seen.task_tree[0], &sandbox = seen.task_tree[1];
    sandbox.parent = supervisor.pid;
    sandbox.pid = supervisor.pid + 1;
    supervisor.process_limits = {{"/task", 100}};
    EXPECT_TRUE(has_result(apply_rule(seen, has_process_limit), Fail, "pids.max"));
    std::swap(supervisor.process_limits, sandbox.process_limits);
    EXPECT_TRUE(has_result(apply_rule(seen, has_process_limit), Pass));
    sandbox.oom_score_adj = -1000;
    EXPECT_TRUE(has_result(apply_rule(seen, has_no_priority), Fail, "oom_score_adj"));
}

TEST_F(IsolationRules, AllocationsShareNoNamespace) {
    EXPECT_TRUE(has_result(is_apart_from(seen.task, seen.execs[0]), Fail, "pid namespace"));
}

}  // namespace
}  // namespace drover::sdk::testing
