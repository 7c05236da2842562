// SPDX-License-Identifier: Apache-2.0
// Driver: what an author of a driver plugin implements. serve.h runs it as a plugin process.
// The rules that make tasks outlive agent and plugin are at each function.
//
// Threads: the SDK calls from a pool of threads that grows with the calls in progress, so every function may
// block (a stop waits for its task) and several run at the same time: guard what they share. Calls about one
// task are not ordered by the SDK either; a host does not destroy a task while it starts it. wait_task alone
// must not block.
//
// Errors: the text of an Error is what the user reads. NotFound for a task id that is not known, unless a
// function says otherwise. Unavailable and Cancelled mean a dead plugin to hosts, so the SDK sends them as
// Unknown.
//
// Crash: this process may be killed at any instruction, and no destructor runs at its end. What must survive
// that is the task with its output, and enough to find it: driver_state of the handle, or what lies under the
// task's id.
#pragma once
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "drover/call.h"
#include "drover/exec.h"
#include "drover/hclspec.h"
#include "drover/types.h"

namespace drover::sdk {

enum class Force : bool { No = false, Yes = true };

// What the SDK gives a driver, once, before any other call.
struct DriverContext {
    // Where tasks keep what finds them again; one agent's drivers may share it, ids are unique. Absolute, private.
    // Set by drover's agent (DROVER_TASK_STATE_DIR); empty under another host: use a config option and a default.
    std::string task_state_dir;
    // Below which cgroup tasks make theirs (DROVER_CGROUP_PARENT, default "drover"); empty: no cgroups.
    std::string cgroup_parent;
    // Shows an event to the user. Any thread, never blocks; kept in a bounded queue while no host listens, and lost
    // when this process crashes.
    std::function<void(TaskEvent)> emit_event;
    // Makes the SDK call fingerprint() now and report the result. Thread-safe, and never blocks.
    std::function<void()> fingerprint_changed = [] {};
};

using ExitCallback = std::function<void(const ExitResult&)>;

// What every call answers about a task that the plugin does not know.
Error task_not_found(const std::string& task_id);

class Driver {
 public:
    virtual ~Driver() = default;

    // --- who it is: no side effects, the same answer each time, callable at any time and side by side with everything
    // else, also before set_config. (Capabilities alone may depend on the config: they are asked again after it.)
    virtual std::string name() const = 0;     // what jobs write: driver = "<name>"; not empty
    virtual std::string version() const = 0;  // "0.1.0"; of two plugins of one name the higher one is used
    virtual Capabilities capabilities() const = 0;
    virtual std::optional<HclSpec> config_schema() const { return std::nullopt; }  // none: takes no config
    virtual HclSpec task_config_schema() const = 0;

    // Once, before serving begins. Override it to keep the context elsewhere; cannot fail.
    virtual void attach(DriverContext context) { context_ = std::move(context); }

    // The plugin's config block as msgpack. Idempotent; comes twice from Nomad's validation launches (without
    // `agent`), once for an instance that lives, and not again when a new agent reattaches. Take no exclusive locks
    // here: short-lived second instances run beside a live one. An Error ends the instance and is shown to the
    // operator. Nothing of the config needs to survive a crash: the next instance is given it again.
    virtual Status set_config(std::string_view msgpack, const std::optional<AgentConfig>& agent);

    // Whether tasks can run here. Called when a host asks and then every fingerprint_period_ns(); what changed is sent
    // on. Fast (a second at most: the node's first registration waits for it). Overlaps with all calls about tasks, and
    // with itself when two hosts listen. Trouble is told in the answer: Unhealthy and why, or its `error`.
    virtual Fingerprint fingerprint() = 0;
    // Nanoseconds; more than 0.
    virtual int64_t fingerprint_period_ns() const { return 30'000'000'000; }

    // --- a task
    // Starts the task and returns the handle that finds it again: with all that recovery needs in driver_state and
    // `config` as given. The task must live in a session of its own and outlive this process. On failure nothing of
    // it is left. An Error with Retry::Yes lets the restart policy try again. An id that exists: AlreadyExists.
    // InvalidArgument: the task's config is wrong; name the place. May take as long as it needs (an image to fetch).
    // Store what finds the task before anything runs: after a crash in here the host asks recover_task for the id, and
    // calls destroy_task if that fails.
    virtual Result<StartedTask> start_task(const TaskConfig& config) = 0;
    // How many of these calls may run at the same time; more wait in order. The default suits starts that wait for
    // others (images, engines). Asked once.
    virtual size_t starts_at_once() const { return SIZE_MAX; }

    // Finds a task after this process or the agent was restarted; Ok at once when it is known already. The agent may
    // have died before it stored the handle: then driver_state is empty and handle.config has only the id. NotFound
    // when there is no such task: it is started anew by its policy. Any other error from the executable that started it
    // means the same; from another version, the task is left alone until one comes that can take it over. Several
    // tasks are recovered side by side; one that crashes this process is tried again a few times, after all others.
    virtual Status recover_task(const TaskHandle& handle) = 0;

    // Calls `done` exactly once when the task has ended, also when it has already: from any thread, or from within.
    // Must not block. Several may wait for one task, also after the exit, until it is destroyed: what was told of an
    // exit must be told the same after a crash.
    virtual Status wait_task(const std::string& task_id, ExitCallback done) = 0;

    // Signal ("SIGTERM"; empty: the driver's default), at most timeout_ns of patience, then kill the whole tree.
    // Returns when the task has ended. Unknown or ended tasks are Ok. An Error is answered by another try. May overlap
    // with every other call about the task, a second stop included.
    virtual Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) = 0;

    // Forgets the task and removes everything it left on the machine. A running one is FailedPrecondition, or killed
    // first with force. For an unknown id: clean up whatever can be found under it (Ok when there is nothing). Safe to
    // repeat after a crash anywhere in it.
    virtual Status destroy_task(const std::string& task_id, Force force) = 0;

    // How the task is, or was when it ended; until it is destroyed.
    virtual Result<TaskStatus> inspect_task(const std::string& task_id) = 0;
    // One sample, asked once an interval (a second) for each stream that a host has open. Unimplemented (the default):
    // the host gets an open stream without samples; another error ends the stream, and the host asks again. `id` and a
    // missing timestamp are filled in.
    virtual Result<TaskStats> task_stats(const std::string& task_id);
    // A name ("SIGHUP"), see drover/signals.h. InvalidArgument: no such signal; FailedPrecondition: it has ended.
    // drover calls it only with the capability send_signals. The default: Unknown, not supported.
    virtual Status signal_task(const std::string& task_id, const std::string& signal);
    // Keeps a running task that has no reserved cores on these cpus ("0,1,4"; empty: on all), because other
    // tasks have reserved the rest or given it back. It takes the place of LinuxResources::shared_cpus; again
    // with the same is fine. The default: Unimplemented, and the task stays where it began.
    virtual Status confine_task(const std::string& task_id, const std::string& shared_cpus);
    // Runs a command in the task until it ends, at most timeout_ns (0: no limit; DeadlineExceeded: the command was
    // ended). What it prints is kept up to a limit of the driver's (64 KiB of each stream in run_exec_captured()), the
    // rest is dropped. drover calls it only with the capability exec. It need not outlive this process.
    virtual Result<ExecOutput> exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                         int64_t timeout_ns);
    // Blocks until the program has ended and all its output is written to `stream`. NotFound for an unknown task,
    // Unimplemented (the default): this driver has no streaming exec. `stream` is valid during the call only. It need
    // not outlive this process.
    virtual Result<ExitResult> exec_task_streaming(const std::string& task_id, const ExecRequest& request,
                                                   ExecStream& stream);

    // --- networks: only with must_create_network. Both idempotent, and asked again after a crash of either side: the
    // same alloc_id gives the network that is there (created = false). The network outlives this process. `hostname`: a
    // DNS name, may be empty. destroy_network of what is gone is Ok; `network` is what create_network answered, without
    // labels when the host died before it stored them. One allocation's calls do not overlap, those of several do.
    virtual Result<CreatedNetwork> create_network(const std::string& alloc_id, const std::string& hostname);
    virtual Status destroy_network(const std::string& alloc_id, const NetworkIsolation& network);

    // Downloads what start_task would download, such as an image, and starts nothing. During an update,
    // drover stops the old task only after this has succeeded. Keep the download for at least ten minutes.
    // `config` has the task's names and the config keys listed in Capabilities::prefetch_keys, but no
    // directories or resources. Events emitted for it appear on the old task. May block, and may be repeated.
    // An error with Retry::Yes is retried; any other fails the update. Nomad never calls it.
    virtual Status prefetch_task(const TaskConfig& config);

    // Returns the bytes that the task has written to the node's disk outside TaskConfig::alloc_dir, for
    // example to a writable layer. drover asks about once a minute. May block. The default: Unimplemented,
    // counted as 0.
    virtual Result<uint64_t> task_disk_usage(const std::string& task_id);
    // Override this instead if the task can also create files there. The default: task_disk_usage(), and no
    // inodes.
    virtual Result<TaskStorage> task_storage(const std::string& task_id);

    // Returns the ID of every task that this driver holds or has stored, including those that were not
    // recovered. It must omit the tasks of other agents and other drivers: drover reports a listed task that
    // it does not know, and destroys it once the servers confirm that it is unwanted. The default:
    // Unimplemented.
    virtual Result<std::vector<std::string>> stored_task_ids();

 protected:
    const DriverContext& context() const { return context_; }

 private:
    DriverContext context_;
};

}  // namespace drover::sdk
