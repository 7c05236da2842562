// SPDX-License-Identifier: Apache-2.0
// For a plugin's own tests: a host that calls its executable as an agent would, and the checks of `drover
// plugin check`. Link Drover::PluginTesting.
//
// Use one TestHost or run_suite() at a time in a process, from one thread. When either ends, it kills the
// descendant processes that have appeared since it began, so start any servers that a test needs before it.
#pragma once
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "drover/device.h"
#include "drover/hclspec.h"
#include "drover/types.h"
#include "drover/value.h"

namespace drover::sdk::testing {

class Bench;

// Runs one plugin with a temporary state directory and cgroup. Calls time out after 30 seconds, and a start
// after two minutes. While the plugin is not running, they fail with Unavailable.
class TestHost {
 public:
    // Launches the plugin and sends it `config`, without applying its schema's defaults.
    static Result<std::unique_ptr<TestHost>> launch(const std::string& executable, Value::Map config = {});
    ~TestHost();  // destroys the tasks, and removes their processes and files

    void kill();        // kills the plugin with SIGKILL, which its tasks should survive
    Status relaunch();  // kills the plugin if it is running, and launches and configures it again
    // Returns what the plugin has written to stderr since the last call.
    std::string take_plugin_stderr();

    // Creates a task's ID, directories and output FIFOs. `config` is its config block.
    Result<TaskConfig> make_task(Value::Map config);
    Result<Fingerprint> fingerprint();
    Result<StartedTask> start_task(const TaskConfig& task);
    Status recover_task(const TaskHandle& handle);
    Result<ExitResult> wait_task(const std::string& task_id, int64_t timeout_ns = 30'000'000'000);
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal = "");
    Status destroy_task(const std::string& task_id);  // kills the task if it is running
    Result<TaskStatus> inspect_task(const std::string& task_id);
    Result<std::vector<std::string>> list_tasks();
    // Return the task's output so far.
    std::string task_stdout(const std::string& task_id);
    std::string task_stderr(const std::string& task_id);

    Result<std::vector<DeviceGroup>> devices();
    Status prepare_devices(const DeviceClaim& claim);
    Result<DeviceReservation> reserve(const std::vector<std::string>& device_ids);
    Status release_devices(const DeviceClaim& claim);

 private:
    explicit TestHost(std::unique_ptr<Bench> bench);
    std::unique_ptr<Bench> bench_;
};

// Encodes a config block as msgpack, given the plugin's schema for it.
using ConfigSource = std::function<Result<std::string>(const HclSpec& schema)>;
// Encodes `config` as it is, without applying the schema's defaults.
ConfigSource plain_config(Value::Map config);

struct SuiteTask {
    ConfigSource config;
    int32_t exit_code = 0;    // of the ending task
    std::string stdout_text;  // text that it prints; for the running task, once it is ready
    std::string user;
};
struct SuiteExec {
    std::vector<std::string> command;
    int32_t exit_code = 0;
    std::string stdout_text;
};
// Shell commands that control the system in which tasks run. They get the variable DROVER_TASK_ID.
struct SuiteOutside {
    std::string disconnect = {}, reconnect = {};  // in between, calls to the system fail
    std::string pause = {}, resume = {};          // in between, they hang
    std::string count = {};                       // prints how many copies of the task are queued or running
};
// The content of check.hcl.
struct SuiteConfig {
    ConfigSource plugin;
    std::optional<SuiteTask> running;  // runs until it is stopped
    std::optional<SuiteTask> ending;   // exits within seconds
    std::optional<SuiteExec> exec;     // runs in the running task; the default uses /bin/sh
    StringMap skip = {};               // the reason for each check that does not apply, by its name
    SuiteOutside outside = {};
    std::vector<std::string> args = {};  // the plugin's command-line arguments
};

enum class Outcome { Pass, Fail, Skip };
struct CheckResult {
    std::string name;
    Outcome outcome = Outcome::Pass;
    std::string detail;  // why it failed or was skipped, or a measurement
    int64_t duration_ns = 0;
    std::string plugin_stderr = {};  // written during this check
    bool plugin_died = false;
    friend bool operator==(const CheckResult&, const CheckResult&) = default;
};
struct CheckInfo {
    std::string_view name;
    std::string_view what;  // the rule, in one sentence
};

struct SuiteOptions {
    std::string binary;
    SuiteConfig config;
    ConfigSource empty_config;  // used if config.plugin is not set; the default is an empty map
    std::string run;            // selects the checks whose name contains it
    int tasks = 200;            // how many tasks the check for leaks starts
    int64_t call_timeout_ns = 30'000'000'000;  // StartTask has at least two minutes
    const std::atomic<bool>* stop = nullptr;   // once it is true, no further check begins
    std::function<void(const CheckInfo&)> on_begin;
    std::function<void(const CheckInfo&, int done, int all)> on_progress;
    std::function<void(const CheckResult&)> on_end;
};
struct SuiteReport {
    std::optional<PluginInfo> plugin;  // absent if the plugin never responded
    StringMap not_tested;              // driver features that no check covers, each with the reason
    std::vector<CheckResult> results;  // omits the checks for the other kind of plugin
    bool passed() const;               // true if no check failed and at least one passed
};
// Runs the checks. Returns an error only if none could run, for example because the executable is missing.
Result<SuiteReport> run_suite(const SuiteOptions& options);

}  // namespace drover::sdk::testing
