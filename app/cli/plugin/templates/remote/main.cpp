// SPDX-License-Identifier: Apache-2.0
// @NAME@: a driver whose tasks run in an external system. sdk::RemoteDriver stores and polls the tasks, and
// retries after outages and crashes. Replace the calls to Spool, a small job system, with calls to yours.
//
// Return NotFound only if the system said that the task does not exist. If a call can block, limit it with
// sdk::current_call().
#include <sys/wait.h>

#include <mutex>

#include "drover/config.h"
#include "drover/process_task.h"
#include "drover/remote_driver.h"
#include "drover/serve.h"
#include "drover/signals.h"
#include "spool.h"

namespace sdk = drover::sdk;
using drover::Code, drover::Error, drover::Result, drover::Status;

// The agent's block: plugin "drover-driver-@NAME@" { config { } }
struct PluginConfig {
    std::string spool_dir;  // if empty, the spool is in the state directory
    std::string state_dir;  // stores task state; if empty, the SDK uses a default
};
const auto plugin_schema = sdk::Schema<PluginConfig>()
                               .optional("spool_dir", &PluginConfig::spool_dir)
                               .optional("state_dir", &PluginConfig::state_dir);

// A task's block: config { }
struct TaskConfig {
    std::string command;
    std::vector<std::string> args;
};
const auto task_schema =
    sdk::Schema<TaskConfig>().required("command", &TaskConfig::command).optional("args", &TaskConfig::args);

class Plugin final : public sdk::RemoteDriver {
 public:
    std::string name() const override { return "@NAME@"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        return {.send_signals = true, .accepts_mounts = false};
    }
    std::optional<sdk::HclSpec> config_schema() const override { return plugin_schema.spec(); }
    sdk::HclSpec task_config_schema() const override { return task_schema.spec(); }

    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>&) override {
        DROVER_TRY(const PluginConfig config, plugin_schema.decode(msgpack));
        configure(config.state_dir);
        std::lock_guard lock(mutex_);
        spool_dir_ = config.spool_dir;
        return {};
    }

    // An unhealthy driver gets no new tasks.
    sdk::Fingerprint fingerprint() override {
        const Status reachable = spool().ping();
        return {.attributes = {{"driver.@NAME@", {true, ""}}},
                .health = reachable ? sdk::Health::Healthy : sdk::Health::Unhealthy,
                .description = reachable ? "Healthy" : reachable.error().message()};
    }
    int64_t fingerprint_period_ns() const override { return 2'000'000'000; }

 protected:
    // Names the job after the task, so that find() works even if the response to a submission is lost.
    Result<std::string> submit(const sdk::TaskConfig& task) override {
        DROVER_TRY(const TaskConfig config, task_schema.decode(task.msgpack_driver_config));
        if (!task.user.empty()) return Error(Code::InvalidArgument, "user: not supported by this driver");
        SpoolJob job{.argv = {config.command},
                     .env = {},
                     .work_dir = task.task_dir(),
                     .stdout_path = task.stdout_path,
                     .stderr_path = task.stderr_path};
        job.argv.insert(job.argv.end(), config.args.begin(), config.args.end());
        for (const auto& [key, value] : task.env) job.env.push_back(key + "=" + value);
        const std::string job_name = sdk::task_dir_name(task.id);
        DROVER_CHECK(spool().submit(job_name, job));
        return job_name;
    }

    Result<std::string> find(const std::string& task_id) override {
        const std::string job_name = sdk::task_dir_name(task_id);
        const auto status = spool().status(job_name);
        if (status) return job_name;
        if (status.error().code() == Code::NotFound) {
            DROVER_CHECK(spool().remove(job_name));  // what an interrupted submission left
        }
        return status.error();
    }

    Result<sdk::RemoteStatus> look(const std::string& job_name) override {
        DROVER_TRY(const std::optional<int> status, spool().status(job_name));
        if (!status) return sdk::RemoteStatus{};
        const int number = WIFSIGNALED(*status) ? WTERMSIG(*status) : 0;
        return sdk::RemoteStatus{
            .ended = true,
            .exit = {.exit_code = number ? 128 + number : WEXITSTATUS(*status), .signal = number}};
    }

    Status signal(const std::string& job_name, const std::string& signal_name) override {
        DROVER_TRY(const int number, sdk::parse_signal(signal_name));
        return spool().signal(job_name, number);
    }

    Status forget(const std::string& job_name) override { return spool().remove(job_name); }

 private:
    Spool spool() const {
        const std::string by_default = state_dir() + "/spool";
        std::lock_guard lock(mutex_);
        return Spool(spool_dir_.empty() ? by_default : spool_dir_);
    }

    mutable std::mutex mutex_;
    std::string spool_dir_;
};

int main(int argc, char** argv) {
    if (const auto exit_code = Spool::run_supervisor(argc, argv)) return *exit_code;
    return sdk::serve<Plugin>(argc, argv);
}
