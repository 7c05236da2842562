// SPDX-License-Identifier: Apache-2.0
// Bench: what a check works with: one plugin process, launched and configured when first asked for, tasks
// whose names and pipes it makes, and the cleaning up of all of that. Private to the suite.
#pragma once
#include <map>
#include <memory>
#include <set>

#include "base/clock.h"
#include "base/fd.h"
#include "plugin-sdk/testing/observation.h"
#include "plugin-sdk/testing/patience.h"
#include "plugin-sdk/testing/plugin_process.h"
#include "plugin-sdk/testing/suite.h"

namespace drover::sdk::testing {

// How long a check watches for what must not happen.
constexpr int64_t kHoldNs = 700 * kMillisecond;

// Hosts take these for the death of the plugin: never a plugin's own answer.
inline bool looks_dead(const Error& error) {
    return error.code() == Code::Unavailable || error.code() == Code::Cancelled;
}
// Whether an error is the plugin's own answer.
inline bool answered(const Error& error) {
    return !looks_dead(error) && error.code() != Code::DeadlineExceeded;
}

// What the running task lets the suite observe. probe_support() finds that out once.
struct ProbeSupport {
    std::string no_probe_reason;   // empty if the task runs the probe
    bool probe_not_found = false;  // the task's runtime looked for the probe's file in vain
    bool is_observable = true;     // the task runs the probe, or has a process on this machine
    bool try_exec = true;          // false once it is known that neither the task nor exec runs the probe
};

// Results that later checks reuse.
struct Findings {
    std::optional<Verdict> copies_visible;
    std::optional<ProbeSupport> probe;
    struct Level {
        Verdict started;
        Observation seen;
    };
    std::map<Isolation, Level> levels;
    StringMap not_tested;
};

// Returns a task's handle as a restarted agent has it, without the config block.
inline TaskHandle stored(const StartedTask& started) {
    TaskHandle handle = started.handle;
    handle.config.msgpack_driver_config.clear();
    return handle;
}

class Bench {
 public:
    static constexpr char kAllocDir[] = "alloc";

    static Result<std::unique_ptr<Bench>> create(const SuiteOptions& options);
    ~Bench();  // kills what is left

    // --- the plugin
    LaunchOptions launch_options();
    // The live, configured instance; launches it when there is none or the last one has died.
    Result<PluginProcess*> plugin();
    Result<PluginProcess*> running();                  // like plugin(), but fails instead of launching it
    Result<PluginProcess*> relaunch_after_kill();      // SIGKILL to the one, a successor configured
    Result<std::unique_ptr<PluginProcess>> another();  // one more beside it, not configured
    Status configure(PluginProcess& plugin, bool with_agent);
    void drop();  // kills the live instance, if any
    std::unique_ptr<PluginProcess> take();
    // Returns the exit status of the first instance that has died on its own since the last call.
    std::optional<int> take_death();
    // Returns what all instances have written to stderr since the last call, or the end of it if it is long.
    std::string take_stderr();

    const SuiteOptions& options() const { return options_; }
    const SuiteConfig& config() const { return config_; }
    ConfigSource empty_config() const;
    void set_config(SuiteConfig config) { config_ = std::move(config); }
    bool stopped() const { return options_.stop && options_.stop->load(); }

    // --- tasks
    Result<TaskConfig> make_task(const SuiteTask& task,
                                 const std::string& alloc_id = "5f0f6a3e-0000-4000-8000-drovercheck0",
                                 const std::string& alloc_dir = kAllocDir);
    Result<StartedTask> start(const SuiteTask& task);
    Status forget(const std::string& task_id);  // DestroyTask with force, and its pipes
    Status forget_all();
    bool has_tasks() const { return !tasks_.empty(); }
    std::string printed(const std::string& task_id);  // what the task has written to stdout so far
    std::string printed_to_stderr(const std::string& task_id);
    Findings& findings() { return findings_; }
    // Adds an entry to SuiteReport::not_tested. The first reason stays.
    void note_untested(const std::string& feature, const std::string& reason) {
        findings_.not_tested.emplace(feature, reason);
    }
    // The task's process, when the driver tells its id in InspectTask's attributes.
    pid_t task_pid(const std::string& task_id);
    // Also of one that is no descendant of ours: a container is its daemon's.
    static bool lives(pid_t pid);

    // --- the machine
    const std::string& dir() const { return dir_; }
    const std::string& cgroup_parent() const { return cgroup_; }  // empty if cgroups are not available
    bool has_controller(const std::string& controller) const;

    std::set<pid_t> processes() const;             // all below this process, zombies of no interest reaped
    std::vector<std::string> left_behind() const;  // mounts and task state
    std::string last_words() const;  // the last line on the plugin's stderr that tells of trouble

 private:
    struct Pipe {
        UniqueFd fd;
        std::string path, text;
    };
    struct Pipes {
        Pipe out, err;
    };
    explicit Bench(const SuiteOptions& options) : options_(options) {}
    static Result<Pipe> make_pipe(const std::string& path);

    SuiteOptions options_;
    SuiteConfig config_;
    std::string dir_, cgroup_;
    int subreaper_before_ = 0;
    std::set<pid_t> before_;
    std::optional<int> death_;
    off_t stderr_taken_ = 0;
    Findings findings_;
    std::unique_ptr<PluginProcess> plugin_;
    std::map<std::string, Pipes> tasks_;
    int tasks_made_ = 0;
};

// A row of the table.
enum class CheckKind { Any, Driver, Device };
enum class Needs {
    Nothing,  // launches what it wants itself
    Plugin,   // a plugin that launches and takes its configuration
    Tasks     // a driver that can run the configured tasks here
};
struct Check {
    std::string_view name;
    std::string_view what;
    CheckKind kind;
    Needs needs;
    Verdict (*run)(Bench& bench);
};
// One for each file checks_*.cpp; suite.cpp puts them in order.
const std::vector<Check>& launch_checks();
const std::vector<Check>& driver_checks();
const std::vector<Check>& task_checks();
const std::vector<Check>& process_checks();
const std::vector<Check>& signal_checks();
const std::vector<Check>& filesystem_checks();
const std::vector<Check>& network_checks();
const std::vector<Check>& cgroup_checks();
const std::vector<Check>& isolation_checks();
const std::vector<Check>& safety_checks();
const std::vector<Check>& outside_checks();
const std::vector<Check>& recovery_checks();
const std::vector<Check>& device_checks();
const std::vector<Check>& device_model_checks();
const std::vector<Check>& claim_checks();

}  // namespace drover::sdk::testing
