// SPDX-License-Identifier: Apache-2.0
// PluginProcess: the blocking plugin client of `plugin check`, `plugin run` and tests. Launches a plugin as
// an agent would, and offers the driver protocol as plain calls (devices: device_calls.h). The agent's own
// client is in agent/host. One thread at a time, except wait_task.
#pragma once
#include <sys/types.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "drover/hclspec.h"
#include "drover/types.h"
#include "plugin-sdk/testing/exec_session.h"
#include "plugin-sdk/testing/rpc.h"

namespace drover::sdk::testing {

struct LaunchOptions {
    std::string binary;
    StringMap env;            // added to a minimal environment with the cookie
    std::string stderr_path;  // a file; empty: /dev/null
    bool cookie = true;
    int64_t call_timeout_ns = 30'000'000'000;  // also how long the handshake may take
    // Receives the exit status of a plugin that died on its own, at the latest in ~PluginProcess.
    std::function<void(int)> on_death = {};
    int64_t start_timeout_ns = 120'000'000'000;  // of StartTask, unless call_timeout_ns is longer
    std::vector<std::string> args = {};
    bool own_session = false;  // hides Ctrl-C from the plugin, which then dies with the launching thread
    bool gdb = false;          // runs the plugin under gdb, which gets the terminal; pid() is then gdb's
    CallHooks hooks = {};
};

using TaskWait = Rpc<ExitResult>;

class PluginProcess {
 public:
    // An Error tells what the plugin printed instead of a handshake line, or how it ended.
    static Result<std::unique_ptr<PluginProcess>> launch(const LaunchOptions& options);
    ~PluginProcess();  // SIGKILL when it still runs; removes its socket

    pid_t pid() const { return pid_; }
    const std::string& handshake() const { return line_; }  // the line as printed
    int64_t launch_ns() const { return launch_ns_; }        // from the start of the process to the line
    std::string printed_after_handshake();     // to stdout; the first 64 KiB
    UniqueFd take_stdout() { return std::move(out_); }     // for a caller that reads it after the handshake
    const std::string& socket() const { return socket_; }  // empty: tcp
    void kill();                               // SIGKILL, and wait
    Result<int> shutdown(int64_t timeout_ns);  // the orderly way; the exit status. See patience.h
    static Result<int> run_to_end(const LaunchOptions& options, std::string* output);  // no handshake expected

    Result<PluginInfo> info();
    Result<std::optional<HclSpec>> config_schema();
    Status set_config(const std::string& msgpack, const std::optional<AgentConfig>& agent);
    Status init();  // succeeds if the driver does not implement it
    Result<HclSpec> task_config_schema();
    Result<Capabilities> capabilities();
    Result<Fingerprint> fingerprint();  // the first message of the stream
    std::unique_ptr<Rpc<Fingerprint>> open_fingerprint(int64_t timeout_ns);
    Result<bool> healthy();             // grpc.health.v1, service "plugin"
    Result<StartedTask> start_task(const TaskConfig& config);
    std::unique_ptr<Rpc<StartedTask>> begin_start(const TaskConfig& config,
                                                  std::optional<int64_t> timeout_ns = {});
    Status recover_task(const TaskHandle& handle);
    // DeadlineExceeded when the task outlives the timeout. Any thread.
    Result<ExitResult> wait_task(const std::string& task_id, int64_t timeout_ns);
    std::unique_ptr<TaskWait> begin_wait(const std::string& task_id, int64_t timeout_ns);
    // One WaitTask for each id at the same time; `waiting` is called once all of them have reached the plugin.
    Result<std::vector<ExitResult>> wait_many(const std::vector<std::string>& task_ids, int64_t timeout_ns,
                                              const std::function<void()>& waiting);
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal);
    std::unique_ptr<Rpc<void>> begin_stop(const std::string& task_id, int64_t timeout_ns,
                                          const std::string& signal);
    Result<std::vector<std::string>> list_tasks();
    Status destroy_task(const std::string& task_id, bool force);
    Result<TaskStatus> inspect_task(const std::string& task_id);
    Result<std::vector<TaskStats>> task_stats(const std::string& task_id, int64_t interval_ns, size_t samples);
    std::unique_ptr<Rpc<TaskStats>> open_task_stats(const std::string& task_id, int64_t interval_ns,
                                                    int64_t timeout_ns);
    Result<TaskEvent> task_event();  // the first of the stream
    Status signal_task(const std::string& task_id, const std::string& signal);
    Status confine_task(const std::string& task_id, const std::string& shared_cpus);
    Result<CreatedNetwork> create_network(const std::string& alloc_id, const std::string& hostname);
    Status destroy_network(const std::string& alloc_id, const NetworkIsolation& network);
    Result<ExecOutput> exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                 int64_t timeout_ns);
    std::unique_ptr<ExecSession> exec_task_streaming(const std::string& task_id, const ExecRequest& request);
    // For calls of another service: testing/device_calls.h.
    const Channel& channel() const { return channel_; }
    // Whether the streams that hosts leave open (stdio, broker, events) are still open after being asked for.
    Result<bool> idle_streams_stay_open();

 private:
    explicit PluginProcess(LaunchOptions options) : options_(std::move(options)) {}
    Status connect();

    const LaunchOptions options_;
    pid_t pid_ = 0;
    bool running_ = false;
    UniqueFd out_;
    std::string line_, printed_, socket_;
    int64_t launch_ns_ = 0;
    Channel channel_;
};

}  // namespace drover::sdk::testing
