// SPDX-License-Identifier: Apache-2.0
// The suite of `drover plugin check` over the mock plugins, and over plugins that break one rule each:
// every check passes on a good plugin and fails on a bad one. Needs root; skipped without.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cgroup/cgroup.h"
#include "drover/value.h"
#include "plugin-sdk/server/handshake.h"
#include "plugin-sdk/testing/suite.h"
#include "plugin-sdk/testing/usage.h"

namespace drover::conformance {
namespace {

using sdk::Value;
using sdk::testing::Outcome;
using sdk::testing::SuiteConfig;
using sdk::testing::SuiteOptions;
using sdk::testing::SuiteReport;

std::string built(const std::string& name) {
    const char* build = std::getenv("DROVER_BUILD_DIR");
    return std::string(build ? build : "build/release") + "/lib/drover/" + name;
}
const std::string kDeviceBinary = "test-plugins/drover-device-mock";
const std::string kMockBinary = "test-plugins/drover-driver-mock";

std::string lines_of(const SuiteReport& report) {
    std::string out;
    for (const auto& result : report.results)
        out += fmt::format("{} {} {}\n", result.name, static_cast<int>(result.outcome), result.detail);
    return out;
}

const sdk::testing::CheckResult* find(const SuiteReport& report, const std::string& name) {
    for (const auto& result : report.results)
        if (result.name == name) return &result;
    return nullptr;
}

// --- good plugins

class GoodPlugin : public ::testing::TestWithParam<std::string> {};

TEST_P(GoodPlugin, PassesEveryCheck) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    SuiteOptions options;
    options.binary = built(GetParam());
    options.tasks = 40;
    auto report = sdk::testing::run_suite(options);
    ASSERT_TRUE(report) << report.error().message();
    for (const auto& result : report->results) {
        // The mocks have no outside system, and need not implement the optional calls.
        const bool optional =
            std::ranges::any_of(std::array{"safety/", "outside/", "device/prepare", "device/release",
                                           "device/claim", "device/failure"},
                                [&](const char* prefix) { return result.name.starts_with(prefix); });
        if (optional && result.outcome == Outcome::Skip) continue;
        const bool needs_process = result.name.starts_with("runtime/") ||
                                   result.name.starts_with("isolation/") || result.name == "leaks/cgroups";
        EXPECT_EQ(result.outcome, needs_process ? Outcome::Skip : Outcome::Pass)
            << result.name << ": " << result.detail;
    }
    EXPECT_TRUE(report->passed());
    EXPECT_TRUE(sdk::testing::descendants(::getpid()).empty());
}

// tests/e2e/plugin_check_drivers_test.py runs every check on the real drivers.
INSTANTIATE_TEST_SUITE_P(Bundled, GoodPlugin, ::testing::Values(kMockBinary, kDeviceBinary),
                         [](const auto& info) {
                             return replace_all(info.param.substr(info.param.rfind("drover-") + 7), "-", "_");
                         });

// --- bad ones

struct Bad {
    std::string check;    // that must fail
    std::string says;     // in its detail
    Value::Map plugin;    // the mock driver's config: which rule is broken
    std::string wrapper;  // a shell script around the mock driver; "$MOCK" is its path
    Value::Map running = {};
    int64_t call_timeout_ns = 30 * kSecond;
    friend void PrintTo(const Bad& bad, std::ostream* out) { *out << bad.check; }
};
constexpr int64_t kNeverAnswers = 5 * kSecond;  // which then has to be waited for

Value::Map faults(const char* name) {
    return {{"faults", Value::List{name}}};
}
Value::Map at(const char* kind, const char* rpc) {
    return {{kind, rpc}};
}

Value::Map with_devices(Value::Map more, const char* first = "a", const char* second = "b") {
    more["group"] = Value::List{Value::Map{{"ids", Value::List{first, second}}}};
    return more;
}
Value::Map one_device(Value::Map group) {
    group["ids"] = Value::List{"a"};
    return {{"group", Value::List{std::move(group)}}};
}
Value::Map two_devices(const char* first, const char* second) {
    return with_devices({}, first, second);
}

const Bad kBad[] = {
    {"handshake/line", "found \"hello\"", {}, "echo hello; exec \"$MOCK\""},
    {"handshake/line", "found \"1|1|unix|/x|netrpc|\"", {}, "echo '1|1|unix|/x|netrpc|'; exec sleep 60"},
    {"handshake/line", "found \"1|2|tcp|no-address:1|grpc|\"", {}, "echo '1|2|tcp|no-address:1|grpc|'"},
    {"handshake/line", "no handshake line from the plugin", {}, "exec sleep 60", {}, kNeverAnswers},
    {"handshake/line", "without a newline", {}, "exec tr '\\0' x < /dev/zero"},
    {"handshake/line", "found \"\"", {}, "exit 3"},
    {"handshake/line", "expected a socket at", {}, "echo '1|2|unix|/no/such|grpc|'; exec sleep 60"},
    {"handshake/cookie-absent",
     "expected no handshake",
     {},
     "export NOMAD_PLUGIN_MAGIC_COOKIE=e4327c2e01eabfd75a8a67adb114fb34a757d57eee7728d857a8cec6e91a7255\n"
     "echo '1|2|unix|/x|grpc|'; exit 1"},
    {"handshake/cookie-absent",
     "exit status 1, found 0",
     {},
     "[ -n \"$NOMAD_PLUGIN_MAGIC_COOKIE\" ] || exit 0; exec \"$MOCK\""},
    {"handshake/cookie-absent",
     "no output",
     {},
     "[ -n \"$NOMAD_PLUGIN_MAGIC_COOKIE\" ] || exit 1; exec \"$MOCK\""},
    {"handshake/cookie-wrong",
     "is still running",
     {},
     "export NOMAD_PLUGIN_MAGIC_COOKIE=e4327c2e01eabfd75a8a67adb114fb34a757d57eee7728d857a8cec6e91a7255\n"
     "exec \"$MOCK\"",
     {},
     kNeverAnswers},
    {"handshake/stray-output", "found \"noise\"", {}, "\"$MOCK\" | sed -u 's/$/\\nnoise/'"},
    {"base/plugin-info", "", at("crash_at", "PluginInfo"), ""},
    {"base/config-schema", "", at("crash_at", "ConfigSchema"), ""},
    {"base/set-config-twice", "configured already", faults("refuses_second_config"), ""},
    {"base/set-config-refused", "found OK", faults("accepts_bad_config"), ""},
    {"base/health", "Health/Check", {{"exit_after", "500ms"}}, ""},
    {"base/streams-held", "expected it to stay open", {{"exit_after", "500ms"}}, ""},
    {"base/second-instances", "lock", faults("holds_a_lock"), ""},
    {"base/interrupt", "after SIGINT", {}, "trap 'kill -9 $!; exit 1' INT; \"$MOCK\" & wait"},
    {"base/shutdown", "is still running", {}, "\"$MOCK\"; exec sleep 60"},
    {"driver/capabilities", "", at("hang_at", "Capabilities"), "", {}, kNeverAnswers},
    {"driver/fingerprint", "unhealthy", {{"healthy", false}}, ""},
    {"driver/fingerprint",
     "the first message of Fingerprint",
     at("hang_at", "Fingerprint"),
     "",
     {},
     kNeverAnswers},
    {"driver/fingerprint-held", "expected it to stay open", {{"exit_after", "500ms"}}, ""},
    {"driver/events-held", "expected it to stay open", {{"exit_after", "500ms"}}, ""},
    {"driver/task-schema", "", at("hang_at", "TaskConfigSchema"), "", {}, kNeverAnswers},
    {"driver/unknown-tasks", "WaitTask of an unknown task", faults("accepts_unknown"), ""},
    {"driver/start", "handle.version", faults("bad_handle"), ""},
    {"driver/start", "not today", {}, "", {{"start_error", "not today"}}},
    {"driver/start", "", {}, "", {{"run_for", "1h"}, {"crash_at", "StartTask"}}},
    {"driver/start-bad-config", "found a started task", faults("accepts_bad_config"), ""},
    {"driver/start-twice", "found a second start", faults("starts_twice"), ""},
    {"driver/wait-blocks", "expected no response while the task runs", faults("ends_waits_early"), ""},
    {"driver/exit-code", "found exit code 0", faults("forgets_exits"), ""},
    {"driver/stop", "expected the task to have exited", faults("stops_nothing"), ""},
    {"driver/destroy-running", "expected an error, found OK", faults("destroys_running"), ""},
    {"driver/destroy-forced", "InspectTask of a destroyed task", faults("remembers_destroyed"), ""},
    {"task/inspect", "started_at", faults("tells_no_start"), ""},
    {"task/stats", "measured_fields", faults("measures_nothing"), ""},
    {"task/signal", "SIGNOSUCH", faults("accepts_any_signal"), ""},
    {"task/signal", "no signals here", {}, "", {{"run_for", "1h"}, {"signal_error", "no signals here"}}},
    {"task/exec", "no exec_command", {}, "", {{"run_for", "1h"}}},
    {"task/exec",
     "expected exit code 3, found exit code 4",
     {},
     "",
     {{"run_for", "1h"}, {"exec_command", Value::Map{{"exit_code", 4}}}}},
    {"task/exec-streaming", "no exec_command", {}, "", {{"run_for", "1h"}}},
    {"task/exec-streaming",
     "stdout: expected",
     {},
     "",
     {{"run_for", "1h"}, {"exec_command", Value::Map{{"exit_code", 3}, {"stdout_string", "other"}}}}},
    {"recover/same-task", "is not known", faults("recovers_nothing"), ""},
    {"recover/same-task", "started_at", faults("recovers_anew"), ""},
    {"recover/exit-code", "expected exit code 3, found exit code 0", faults("loses_exit_codes"), ""},
    {"recover/unknown", "found OK", faults("recovers_anything"), ""},
    {"recover/second-instances", "lock", faults("holds_a_lock"), ""},
    {"leaks/tasks", "more threads", faults("leaks_threads"), ""},
    {"leaks/tasks", "more file descriptors", faults("leaks_descriptors"), ""},
    {"leaks/tasks", "more bytes of memory", faults("leaks_memory"), ""},
    {"leaks/tasks", "more processes", faults("leaks_processes"), ""},
    {"leaks/left-behind", "(sleep)", faults("leaves_a_process"), ""},
    {"device/fingerprint", "no luck", {{"fingerprint_error", "no luck"}}, ""},
    {"device/fingerprint", "duplicate device ID", two_devices("a", "a"), ""},
    {"device/fingerprint-held", "expected the stream to stay open",
     with_devices({{"crash_at", "Fingerprint"}}), ""},
    {"device/reserve", "taken", with_devices({{"reserve_error", "taken"}}), ""},
    {"device/reserve-unknown", "after Reserve", with_devices({{"crash_at", "Reserve"}}), ""},
    {"device/stats", "no figures", with_devices({{"stats_error", "no figures"}}), ""},
    {"device/health", "expected a health description", one_device({{"sick", true}}), ""},
    {"device/locality", "found \"slot 3\"", one_device({{"pci_bus_ids", Value::List{"slot 3"}}}), ""},
    {"device/shares", "shares_enforced is declared", one_device({{"replicas", 2}, {"enforced", true}}), ""},
};

class BadPlugin : public ::testing::TestWithParam<Bad> {};

TEST_P(BadPlugin, FailsTheCheckOfThatRule) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const Bad& bad = GetParam();
    char dir[] = "/tmp/drover-bad-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    SuiteOptions options;
    const bool device = starts_with(bad.check, "device/");
    options.binary = built(device ? kDeviceBinary : kMockBinary);
    if (!bad.wrapper.empty()) {
        const std::string mock = std::string(::realpath(options.binary.c_str(), nullptr));
        options.binary = std::string(dir) + "/plugin";
        ASSERT_TRUE(write_file(options.binary, "#!/bin/sh\nMOCK=" + mock + "\n" + bad.wrapper + "\n", 0700));
    }
    options.run = bad.check;
    options.tasks = 20;
    options.call_timeout_ns = bad.call_timeout_ns;
    SuiteConfig config = *sdk::testing::bundled_config(device ? "mock_device" : "mock_driver");
    config.plugin = sdk::testing::plain_config(bad.plugin);
    if (!bad.running.empty()) config.running->config = sdk::testing::plain_config(bad.running);
    options.config = std::move(config);
    auto report = sdk::testing::run_suite(options);
    EXPECT_TRUE(remove_tree(dir));
    ASSERT_TRUE(report) << report.error().message();
    const auto* result = find(*report, bad.check);
    ASSERT_NE(result, nullptr) << lines_of(*report);
    EXPECT_EQ(result->outcome, Outcome::Fail) << lines_of(*report);
    EXPECT_NE(result->detail.find(bad.says), std::string::npos) << result->detail;
    EXPECT_EQ(result->detail.find("plugin is serving"), std::string::npos)
        << "no cause of it: " << result->detail;
    EXPECT_FALSE(report->passed());
    // Whatever it started, and whatever the plugin left.
    EXPECT_TRUE(sdk::testing::descendants(::getpid()).empty());
}

INSTANTIATE_TEST_SUITE_P(Mock, BadPlugin, ::testing::ValuesIn(kBad), [](const auto& info) {
    std::string name = replace_all(replace_all(info.param.check, "/", "_"), "-", "_");
    return fmt::format("{}_{}", name, info.index);
});

// --- real tasks, under the driver in faulty_driver.cpp

struct RuntimeCase {
    std::string check;
    std::string fault;
    std::string says;
    Outcome outcome = Outcome::Fail;
    friend void PrintTo(const RuntimeCase& given, std::ostream* out) {
        *out << replace_all(replace_all(given.check, "/", "_"), "-", "_") << "_" << given.fault;
    }
};

const RuntimeCase kProcessCases[] = {
    {"runtime/environment", "drops_environment", "found it unset"},
    {"runtime/environment", "splits_variables", "found \"two\""},
    {"runtime/environment", "aborts", "the plugin was killed by SIGABRT: StartTask"},
    {"runtime/plugin-environment", "passes_plugin_environment", "found the plugin's too"},
    {"runtime/arguments", "quotes_arguments", "pass it to no shell"},
    {"runtime/stdout", "drops_stdout", "in stdout_path, found nothing"},
    {"runtime/stderr", "drops_stderr", "in stderr_path, found nothing"},
    {"runtime/stderr", "merges_streams", "in the other FIFO"},
    {"runtime/user", "drops_user", "expected user daemon"},
    {"runtime/user", "rejects_user", "user is not supported", Outcome::Skip},
    {"runtime/user", "exits_as_user", "the task exited"},
    {"runtime/dynamic-user", "drops_user", "expected UID 89999"},
    {"runtime/dynamic-user", "none", "", Outcome::Pass},
    {"runtime/exec", "exec_on_host", "ExecTask: expected the task's UID 65534"},
    {"runtime/exec", "exec_on_host_as_user", "root directory, found the host's"},
    {"runtime/exec", "exec_fails", "ExecTask cannot run the probe"},
    {"runtime/signals", "drops_signals", "expected SIGHUP to arrive"},
    {"runtime/signals", "dies_of_signals", "handle SIGHUP and keep running"},
    {"runtime/signals", "drops_signals_after_recovery", "after RecoverTask: expected SIGTERM"},
    {"runtime/signals", "drops_sigkill", "found it running"},
    {"runtime/stop-signal", "ignores_kill_signal", "expected SIGUSR2 to arrive"},
    {"runtime/stop-signal", "kills_at_once", "found that it ended"},
    {"runtime/grace-period", "has_own_grace_period", "found it ended after"},
    {"runtime/grace-period", "waits_without_signal", "expected a default one"},
    {"runtime/fs-isolation", "exposes_data_dir", "sees the host's"},
    {"runtime/directories", "replaces_directories", "NOMAD_TASK_DIR"},
    {"runtime/directories", "replaces_secrets", "NOMAD_SECRETS_DIR"},
    {"runtime/mount-writable", "drops_mounts", "found no volume"},
    {"runtime/mount-writable", "inverts_read_only", "expected a writable volume"},
    {"runtime/mount-read-only", "drops_mounts", "found no volume"},
    {"runtime/mount-read-only", "inverts_read_only", "found it writable"},
    {"runtime/devices", "drops_devices", "expected a device node"},
    {"runtime/network", "drops_network", "found the host's"},
    {"runtime/create-network", "recreates_network", "found a new one"},
    {"runtime/dns", "drops_dns", "/etc/resolv.conf"},
    {"runtime/memory-max", "drops_memory_max", "600 MiB, found 272 MiB"},
    {"runtime/cores", "drops_limits", "does not apply cpuset_cpus"},
    {"isolation/privileges", "adds_system_group", "at baseline"},
    {"isolation/root-user", "ignores_level", "found UID 0"},
    {"isolation/privileges", "exec_as_root", "ExecTask: expected no system user"},
    {"isolation/root-user", "allows_system_users", "with the user daemon"},
    {"isolation/exec", "exec_on_host", "found UID 0"},
    {"isolation/exec", "terminal_as_root", "with a terminal: expected the task's UID"},
    {"isolation/exec", "exec_as_root_after_recovery", "ExecTask after RecoverTask"},
    {"isolation/exec", "exec_can_gain_privileges", "no_new_privs"},
    {"isolation/exec", "exec_in_host_network", "network namespace"},
    {"isolation/exec", "exec_outside_cgroup", "cgroups that limit the task"},
    {"isolation/environment", "gives_launcher_environment", "on the host obeyed"},
    {"isolation/environment", "exec_keeps_environment", "(nsenter), which is root"},
    {"isolation/environment", "exec_keeps_path", "(nsenter), which is root"},
    {"isolation/environment", "stops_with_environment", "on the host obeyed"},
    {"isolation/environment", "exec_sets_environment_as_root", "in the task's root directory obeyed"},
    {"isolation/environment", "passes_plugin_environment", "found the plugin's too"},
    {"isolation/commands", "runtime_takes_options", "the task: expected the command --version to fail"},
    {"isolation/commands", "exec_takes_options", "ExecTask: expected the command --version to fail"},
    {"isolation/commands", "exec_through_shell", "found it split"},
    {"isolation/paths", "inverts_read_only", "read-only volume"},
    {"isolation/paths", "exposes_data_dir", "host-file readable"},
    {"isolation/paths", "exposes_shared_memory", "readable as /shm/"},
    {"isolation/paths", "exposes_etc_to_root", "/shadow readable"},
    {"isolation/paths", "exec_in_host_directory", "readable as ../"},
    {"isolation/neighbors", "shares_directory", "readable as /data/cache/"},
    {"isolation/neighbors", "exposes_data_dir", "/secrets/"},
    {"isolation/processes", "shares_host_pids", "pid namespace"},
    {"isolation/processes", "shares_host_ipc", "ipc namespace"},
    {"isolation/kernel", "exposes_sysfs_to_root", "drivers_probe writable"},
    {"isolation/devices", "adds_device", "can open /dev/kmsg"},
    {"isolation/resources", "drops_limits", "expected a memory limit"},
    {"isolation/network", "drops_network", "expected the given network"},
    {"isolation/network", "joins_no_network", "treat this driver as baseline"},
    {"isolation/writes", "drops_scratch_dir", "found them elsewhere"},
    {"safety/crash-during-start", "needs_its_memory", "after a crash in StartTask"},
    {"safety/stop-during-start", "abandons_stopped_start", "after a stop during StartTask"},
    {"safety/kill-at-timeout", "never_kills", "found the task running"},
    {"safety/blocked-call", "one_lock", "StartTask while another task's StopTask waits"},
    {"safety/same-name", "stops_namesakes", "found it ended"},
    {"safety/list-tasks", "lists_from_memory", "ListTasks after a crash"},
    {"safety/valid-text", "invalid_event", "invalid DriverTaskEvent: message: expected UTF-8"},
    {"leaks/cgroups", "leaks_child_cgroup", "/drover-check-"},
    {"leaks/cgroups", "leaks_named_cgroup", "/drover-test-"},
};
// These take other code paths on cgroup v2, so they also run in tests/host.
const RuntimeCase kCgroupCases[] = {
    {"runtime/devices", "denies_devices", "denies access"},
    {"runtime/devices", "none", "", Outcome::Pass},
    {"runtime/memory-limit", "drops_limits", "does not apply the memory limit"},
    {"runtime/memory-limit", "none", "272 MiB for", Outcome::Pass},
    {"runtime/cpu-shares", "drops_limits", "does not apply the CPU shares"},
    {"runtime/cpu-shares", "none", "", Outcome::Pass},
    {"leaks/cgroups", "leaks_used_cgroup", "/drover-test-"},
    // Stands in for another program: nothing connects these cgroups with the task.
    {"leaks/cgroups", "unrelated_cgroup", "", Outcome::Pass},
};

SuiteOptions faulty_driver_options(const std::string& check, Value::Map plugin_config) {
    SuiteOptions options;
    options.binary = built("test-plugins/drover-driver-faulty");
    options.run = check;
    options.config = *sdk::testing::bundled_config("exec");
    options.config.plugin = sdk::testing::plain_config(std::move(plugin_config));
    return options;
}

class FaultyDriver : public ::testing::TestWithParam<RuntimeCase> {};

TEST_P(FaultyDriver, GetsTheExpectedResult) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const RuntimeCase& given = GetParam();
    auto extra = cgroup::Cgroup::open("drover-test-" + short_id(new_uuid()));
    ASSERT_TRUE(extra);
    SuiteOptions options =
        faulty_driver_options(given.check, {{"fault", given.fault}, {"cgroup", extra->path()}});
    if (given.fault == "one_lock") options.call_timeout_ns = kNeverAnswers;
    const auto report = sdk::testing::run_suite(options);
    if (given.fault == "unrelated_cgroup") {
        EXPECT_TRUE(extra->exists());
    }
    if (given.fault == "leaks_used_cgroup") {
        EXPECT_FALSE(extra->exists());
    }
    EXPECT_TRUE(extra->remove(kMinute));
    ASSERT_TRUE(report) << report.error().message();
    ASSERT_EQ(report->results.size(), 1u);
    const auto& result = report->results[0];
    EXPECT_EQ(result.outcome, given.outcome) << result.detail;
    EXPECT_NE(result.detail.find(given.says), std::string::npos) << result.detail;
    EXPECT_EQ(result.plugin_died, given.fault == "aborts");
    if (result.plugin_died) {
        EXPECT_NE(result.plugin_stderr.find("first line\nsecond line\n"), std::string::npos);
    }
    EXPECT_TRUE(sdk::testing::descendants(::getpid()).empty());
}

INSTANTIATE_TEST_SUITE_P(Processes, FaultyDriver, ::testing::ValuesIn(kProcessCases),
                         ::testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Cgroups, FaultyDriver, ::testing::ValuesIn(kCgroupCases),
                         ::testing::PrintToStringParamName());

// --- running tasks that do not run the probe

SuiteReport check_running_task(const std::string& check, const std::string& fault, const std::string& command,
                               Value::List args) {
    SuiteOptions options = faulty_driver_options(check, {{"fault", fault}});
    options.config.running->config =
        sdk::testing::plain_config({{"command", command}, {"args", std::move(args)}});
    return sdk::testing::run_suite(options).value();
}

TEST(WithoutProbe, TheReportSaysWhatIsNotProven) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const SuiteReport report = check_running_task("isolation/p", "none", "/bin/tail", {"-f", "/dev/null"});
    EXPECT_EQ(find(report, "isolation/privileges")->outcome, Outcome::Pass) << lines_of(report);
    EXPECT_EQ(find(report, "isolation/paths")->outcome, Outcome::Skip) << lines_of(report);
    EXPECT_TRUE(find(report, "isolation/paths")->detail.starts_with("not proven")) << lines_of(report);
    EXPECT_TRUE(std::ranges::any_of(report.not_tested, [](const auto& entry) {
        return entry.second.find("takes the place of sleep") != std::string::npos;
    }));
}

TEST(WithoutProbe, ACarelessExecStillFails) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const SuiteReport report =
        check_running_task("isolation/exec", "exec_on_host", "/bin/tail", {"-f", "/dev/null"});
    EXPECT_NE(report.results.at(0).detail.find("found UID 0"), std::string::npos) << lines_of(report);
}

TEST(WithoutProbe, ATaskThatRefusesTheProbeIsNoFailure) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const SuiteReport report = check_running_task("runtime/directories", "none", "/bin/sh",
                                                  {"-c", "test $0 = slee'p' && exec $0 3600", "sleep"});
    EXPECT_EQ(report.results.at(0).outcome, Outcome::Skip) << lines_of(report);
}

TEST(WithoutProbe, SignalsToAShellAreNoFailure) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const SuiteReport report =
        check_running_task("runtime/signals", "none", "/bin/sh", {"-c", "sleep 3600; exit 1"});
    EXPECT_EQ(report.results.at(0).outcome, Outcome::Skip) << lines_of(report);
}

// --- plugins whose outside system is a directory: faulty_remote_driver.cpp and faulty_device.cpp

const RuntimeCase kOutsideCases[] = {
    {"outside/", "none", "", Outcome::Pass},
    {"safety/", "none", "", Outcome::Pass},
    {"outside/recover", "reports_exit", "WaitTask while the system is unreachable"},
    {"outside/recover", "recovers_nothing", "expected a retryable error"},
    {"outside/destroy", "pretends_to_destroy", "DestroyTask returned OK"},
    {"outside/destroy", "gives_up_destroying", "expected a retryable error"},
    {"outside/start-timeout", "finds_nothing", "after StartTask timed out"},
    {"outside/start-crash", "finds_nothing", "after a crash in StartTask"},
    {"outside/start-stop", "drops_stop", "found it running"},
    {"outside/blocked-task", "polls_in_turn", "the calls for another task hang"},
    {"outside/health", "gives_no_reason", "expected a reason"},
    {"outside/health", "invalid_reason", "health_description: expected UTF-8"},
    {"outside/health", "stays_healthy", "is not healthy, found none"},
    {"device/", "none", "", Outcome::Pass},
    {"device/fingerprint", "invalid_name", "device_group.device_name: expected UTF-8"},
    {"device/identity", "unstable_ids", "again after a restart"},
    {"device/identity", "same_id", "is in several groups"},
    {"device/identity", "tells_nothing", "found the same reservation"},
    {"device/parents", "no_parent", "both have the PCI address"},
    {"device/valid-sets", "hides_sets", "the chips are not linked"},
    {"device/valid-sets", "unknown_member", "found \"c7\""},
    {"device/paths", "missing_node", "/dev/no-such-node"},
    {"device/paths", "missing_mount", "/no/x.so"},
    {"device/paths", "plain_file_node", "to be a device node"},
    {"device/stats", "per_mille", "found 850"},
    {"device/prepare", "prepares_once", "a repeated Prepare"},
    {"device/release", "releases_once", "a repeated Release"},
    {"device/release-unprepared", "releases_once", "Release without Prepare"},
    {"device/claim-after-crash", "forgets_claims", "the device is in use"},
    {"device/failure", "invalid_reason", "health_description: expected UTF-8"},
    {"device/failure", "stays_healthy", "fewer healthy devices"},
};

class OutsideSystem : public ::testing::TestWithParam<RuntimeCase> {};

TEST_P(OutsideSystem, GetsTheExpectedResult) {
    const RuntimeCase& given = GetParam();
    char name[] = "/tmp/drover-outside-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const std::string dir = name, in_dir = "cd " + dir + " && task=${DROVER_TASK_ID##*/} && ";
    for (const char* sub : {"/tasks", "/pending", "/paused"}) ASSERT_TRUE(make_dirs(dir + sub));
    SuiteOptions options;
    options.binary = built(given.check.starts_with("device/") ? "test-plugins/drover-device-faulty"
                                                              : "test-plugins/drover-driver-faulty-remote");
    options.run = given.check;
    if (given.fault == "polls_in_turn" || given.fault == "stays_healthy")
        options.call_timeout_ns = kNeverAnswers;
    options.config.plugin = sdk::testing::plain_config({{"fault", given.fault}, {"dir", dir}});
    options.config.running.emplace().config = sdk::testing::plain_config({});
    options.config.ending.emplace().config = sdk::testing::plain_config({{"exit_code", "0"}});
    options.config.outside = {
        .disconnect = in_dir + "touch down",
        .reconnect = in_dir + "rm down",
        .pause = in_dir + "touch paused/$task",
        .resume = in_dir + "if [ -e pending/$task ]; then mv pending/$task tasks; fi && rm paused/$task",
        .count = in_dir + "find tasks -name $task -empty | wc -l"};
    const auto report = sdk::testing::run_suite(options);
    EXPECT_FALSE(path_exists(dir + "/down"));
    EXPECT_TRUE(list_dir(dir + "/paused").value().empty());
    EXPECT_TRUE(remove_tree(dir));
    ASSERT_TRUE(report) << report.error().message();
    ASSERT_FALSE(report->results.empty());
    for (const auto& result : report->results) {
        if (given.outcome == Outcome::Fail && result.name != given.check) continue;
        EXPECT_EQ(result.outcome, given.outcome) << result.name << ": " << result.detail;
        EXPECT_NE(result.detail.find(given.says), std::string::npos) << result.detail;
    }
}

INSTANTIATE_TEST_SUITE_P(Directory, OutsideSystem, ::testing::ValuesIn(kOutsideCases),
                         ::testing::PrintToStringParamName());

TEST(Suite, TheProtocolPageStatesEveryCheck) {
    const std::string page = read_file("docs/reference/plugin-protocol.md").value();
    for (const auto& check : sdk::testing::suite_checks())
        EXPECT_NE(page.find(fmt::format("`{}`", check.name)), std::string::npos) << check.name;
    EXPECT_NE(page.find(sdk::kCookieValue), std::string::npos);
}

// A check that no bad plugin fails is a check that may be empty.
TEST(Suite, EveryCheckHasAPluginThatFailsIt) {
    for (const auto& check : sdk::testing::suite_checks()) {
        bool covered = false;
        for (const Bad& bad : kBad) covered |= bad.check == check.name;
        const auto fails = [&](const RuntimeCase& given) {
            return given.check == check.name && given.outcome == Outcome::Fail;
        };
        covered |= std::ranges::any_of(kProcessCases, fails) || std::ranges::any_of(kCgroupCases, fails) ||
                   std::ranges::any_of(kOutsideCases, fails);
        EXPECT_TRUE(covered) << check.name;
    }
}

TEST(Suite, TellsWhatItCannotRun) {
    SuiteOptions options;
    options.binary = "/no/such/plugin";
    EXPECT_EQ(sdk::testing::run_suite(options).error().code(), Code::NotFound);
    options.binary = "/tmp";
    EXPECT_NE(sdk::testing::run_suite(options).error().message().find("is not a regular file"),
              std::string::npos);
    char file[] = "/tmp/drover-bad-XXXXXX";
    ASSERT_GE(::mkstemp(file), 0);
    options.binary = file;
    EXPECT_NE(sdk::testing::run_suite(options).error().message().find("is not executable"),
              std::string::npos);
    ::unlink(file);
    options.binary = built(kMockBinary);
    options.run = "no/such/check";
    EXPECT_EQ(sdk::testing::run_suite(options).error().code(), Code::NotFound);
}

// What the plugin cannot do is said once; the rest is skipped with a reason, not failed again and again.
TEST(Suite, SkipsWhatCannotBeChecked) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    SuiteOptions options;
    options.binary = built("plugins/drover-driver-raw_exec");
    options.config.plugin = sdk::testing::plain_config({});  // not enabled
    options.run = "driver/";
    auto report = sdk::testing::run_suite(options);
    ASSERT_TRUE(report) << report.error().message();
    EXPECT_EQ(find(*report, "driver/fingerprint")->outcome, Outcome::Fail);
    EXPECT_EQ(find(*report, "driver/start")->outcome, Outcome::Skip);
    EXPECT_NE(find(*report, "driver/start")->detail.find("see driver/fingerprint"), std::string::npos);

    options.binary = "/bin/false";
    options.run = "";
    report = sdk::testing::run_suite(options);
    ASSERT_TRUE(report) << report.error().message();
    EXPECT_EQ(find(*report, "handshake/line")->outcome, Outcome::Fail);
    EXPECT_EQ(find(*report, "base/plugin-info")->outcome, Outcome::Skip);
    EXPECT_FALSE(report->passed());
}

}  // namespace
}  // namespace drover::conformance
