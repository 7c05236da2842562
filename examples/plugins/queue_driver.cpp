// SPDX-License-Identifier: Apache-2.0
// queue: a driver that submits tasks to a batch queue (task-spooler's tsp), which runs them sequentially. The
// queue is independent of drover and outlives this plugin. sdk::RemoteDriver handles polling and recovery.
#include <signal.h>

#include <algorithm>
#include <charconv>
#include <sstream>

#include "drover/config.h"
#include "drover/exec_process.h"
#include "drover/remote_driver.h"
#include "drover/serve.h"
#include "drover/signals.h"

namespace sdk = drover::sdk;
using drover::Code, drover::Result, drover::Status, drover::make_error;

struct PluginConfig {
    std::string socket;     // the queue's TS_SOCKET
    std::string state_dir;  // stores task state if the host provides no directory
};
const auto plugin_schema = sdk::Schema<PluginConfig>()
                               .required("socket", &PluginConfig::socket)
                               .optional("state_dir", &PluginConfig::state_dir);

struct TaskConfig {
    std::string command;
    std::vector<std::string> args;
};
const auto task_schema =
    sdk::Schema<TaskConfig>().required("command", &TaskConfig::command).optional("args", &TaskConfig::args);

class QueueDriver final : public sdk::RemoteDriver {
 public:
    std::string name() const override { return "queue"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        return {.send_signals = true, .accepts_mounts = false};
    }
    std::optional<sdk::HclSpec> config_schema() const override { return plugin_schema.spec(); }
    sdk::HclSpec task_config_schema() const override { return task_schema.spec(); }

    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>&) override {
        DROVER_TRY(config_, plugin_schema.decode(msgpack));
        configure(config_.state_dir);
        return {};
    }
    sdk::Fingerprint fingerprint() override {
        const auto version = tsp({"-V"});
        if (!version) return {.health = sdk::Health::Undetected, .description = version.error().message()};
        return {.attributes = {{"driver.queue", {true, ""}}},
                .health = sdk::Health::Healthy,
                .description = "Healthy"};
    }

 protected:
    // [queue]
    // Adds the task to the queue, and returns the queue's job number.
    Result<std::string> submit(const sdk::TaskConfig& task) override {
        DROVER_TRY(const TaskConfig config, task_schema.decode(task.msgpack_driver_config));
        if (!task.user.empty())
            return make_error(Code::InvalidArgument, "user: not supported; tasks run as the queue's owner");
        // -L labels the queue's job with the task ID, so that find() can look it up.
        std::vector<std::string> args = {"-n", "-L", task.id, "/usr/bin/env", "-i"};
        for (const auto& [key, value] : task.env) args.push_back(key + "=" + value);
        // A shell enters the task directory, redirects output to the task's logs, and runs the command.
        args.insert(args.end(),
                    {"/bin/sh", "-c", "cd \"$1\" && exec >\"$2\" 2>\"$3\" && shift 3 && exec \"$@\"", "sh",
                     task.task_dir(), task.stdout_path, task.stderr_path, config.command});
        args.insert(args.end(), config.args.begin(), config.args.end());
        DROVER_CHECK(tsp(args));
        DROVER_TRY(const std::string job, find(task.id));
        current_task().emit("Queued as job " + job);
        return job;
    }
    // Returns a task's job number. The SDK calls this if submit() failed or the plugin crashed during it.
    Result<std::string> find(const std::string& task_id) override {
        DROVER_TRY(const std::string list, tsp({}));
        std::istringstream lines(list);
        for (std::string line; std::getline(lines, line);)
            if (line.find("[" + task_id + "]") != line.npos) return line.substr(0, line.find(' '));
        return sdk::task_not_found(task_id);
    }
    // Reports whether the job has ended, and with which exit status. The SDK polls this.
    Result<sdk::RemoteStatus> look(const std::string& job) override {
        DROVER_TRY(const std::string state, tsp({"-s", job}));
        if (!state.starts_with("finished")) return sdk::RemoteStatus{};
        DROVER_TRY(const std::string info, tsp({"-i", job}));
        sdk::ExitResult exit{.signal = number_after(info, "killed by signal ")};
        exit.exit_code = exit.signal ? 128 + exit.signal : number_after(info, "exit code ");
        return sdk::RemoteStatus{.ended = true, .exit = exit};
    }
    // Signals a running job. If the job has not started yet, SIGKILL removes it from the queue.
    Status signal(const std::string& job, const std::string& name) override {
        DROVER_TRY(const int number, sdk::parse_signal(name));
        const auto pid = tsp({"-p", job});  // The job's PID is also its process group ID.
        if (!pid && pid.error().code() != Code::NotFound) return pid.error();
        if (pid && ::kill(-number_after(*pid, ""), number) == 0) return {};
        return number == SIGKILL ? forget(job) : Status{};
    }
    // Removes the job from the queue.
    Status forget(const std::string& job) override {
        const auto removed = tsp({"-r", job});
        return removed || removed.error().code() == Code::NotFound ? Status{} : removed.error();
    }
    // [/queue]

 private:
    static int number_after(const std::string& text, std::string_view words) {
        int number = 0;
        if (const size_t at = text.find(words); at != text.npos)
            std::from_chars(text.data() + at + words.size(), text.data() + text.size(), number);
        return number;
    }
    // Runs tsp and returns its output. Returns NotFound only if the queue itself rejected the job number.
    Result<std::string> tsp(std::vector<std::string> args) const {
        const sdk::ExecProgram program{.command = "tsp",
                                       .args = std::move(args),
                                       .env = {"PATH=/usr/bin:/bin", "TS_SOCKET=" + config_.socket}};
        const sdk::Call call = sdk::current_call();
        DROVER_CHECK(call.check());
        const int64_t timeout_ns = std::max<int64_t>(1, call.remaining_ns(10'000'000'000));  // 0 is no limit
        DROVER_TRY(const auto done, sdk::run_exec_captured(program, timeout_ns, 64 << 20));
        if (done.exit.successful()) return done.stdout_bytes;
        const bool rejected = done.stderr_bytes.starts_with("Error in the request");
        return make_error(rejected ? Code::NotFound : Code::Unavailable, "tsp: {}", done.stderr_bytes);
    }

    PluginConfig config_;
};

int main(int argc, char** argv) {
    return sdk::serve<QueueDriver>(argc, argv);
}
