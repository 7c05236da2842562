// SPDX-License-Identifier: Apache-2.0
// A container driver that makes one selectable mistake, for testing `drover plugin check`. It wraps the exec
// driver, so its tasks are real. The mock driver has the faults that need no real task.
#include <signal.h>
#include <sys/prctl.h>

#include <mutex>
#include <set>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "drivers/exec/exec_driver.h"
#include "drover/serve.h"
#include "plugin-sdk/wire/msgpack.h"
#include "tests/conformance/careless_exec.h"

namespace drover::conformance {
namespace {

struct FaultConfig {
    std::string fault;
    std::string cgroup;  // the parent of extra cgroups; the test removes it
};
const auto kFaultSchema = sdk::Schema<FaultConfig>()
                              .optional("fault", &FaultConfig::fault)
                              .optional("cgroup", &FaultConfig::cgroup);

sdk::StringMap own_environment() {
    sdk::StringMap variables;
    for (char** entry = ::environ; *entry; ++entry)
        if (const char* equals = std::strchr(*entry, '='))
            variables.emplace(std::string_view(*entry, equals), equals + 1);
    return variables;
}

void add_mount(sdk::TaskConfig& task, const std::string& task_path, const std::string& host_path) {
    sdk::Mount& mount = task.mounts.emplace_back();
    mount.task_path = task_path;
    mount.host_path = host_path;
}

// Makes the task's command the first argument of another program.
Status wrap_command(sdk::TaskConfig& task, const std::string& wrapper) {
    DROVER_TRY(auto config, drivers::exec_task_schema().decode(task.msgpack_driver_config));
    config.args.insert(config.args.begin(), std::exchange(config.command, wrapper));
    task.msgpack_driver_config = drivers::exec_task_schema().encode(config);
    return {};
}

Status pass_through_shell(sdk::TaskConfig& task) {
    DROVER_TRY(auto config, drivers::exec_task_schema().decode(task.msgpack_driver_config));
    config.args = {"-c", fmt::format("exec {} \"{}\"", config.command, join(config.args, "\" \""))};
    config.command = "/bin/sh";
    task.msgpack_driver_config = drivers::exec_task_schema().encode(config);
    return {};
}

class FaultyDriver final : public sdk::Driver {
 public:
    std::string name() const override { return "faulty"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        sdk::Capabilities claimed = exec_.capabilities();
        if (has("joins_no_network")) claimed.network_modes.clear();
        claimed.dynamic_workload_users = true;
        claimed.must_create_network = has("recreates_network");
        return claimed;
    }
    std::optional<sdk::HclSpec> config_schema() const override { return kFaultSchema.spec(); }
    sdk::HclSpec task_config_schema() const override { return exec_.task_config_schema(); }
    void attach(sdk::DriverContext given) override {
        exec_.attach(given);
        Driver::attach(std::move(given));
    }
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override {
        DROVER_TRY(config_, kFaultSchema.decode(msgpack));
        const auto mode = [&](std::string_view fault) { return has(fault) ? "host" : "private"; };
        return exec_.set_config(
            sdk::msgpack_encode(sdk::Value::Map{{"default_pid_mode", mode("shares_host_pids")},
                                                {"default_ipc_mode", mode("shares_host_ipc")}}),
            agent);
    }
    sdk::Fingerprint fingerprint() override { return exec_.fingerprint(); }

    Result<sdk::StartedTask> start_task(const sdk::TaskConfig& given) override {
        if (has("aborts")) {
            fmt::print(stderr, "first line\nsecond line\n");
            ::prctl(PR_SET_DUMPABLE, 0);  // leaves no core file
            std::abort();
        }
        const auto lock = serialize();
        sdk::TaskConfig task = given;
        if (has("invalid_event")) context().emit_event({task.id, task.alloc_id, task.name, 0, "85~C", {}});
        if (has("exits_as_user") && !task.user.empty())
            task.msgpack_driver_config = sdk::msgpack_encode(
                sdk::Value::Map{{"command", "/bin/sh"}, {"args", sdk::Value::List{"-c", "exit 127"}}});
        const sdk::Call call = sdk::current_call();
        const sdk::ScopedCall unstoppable(has("abandons_stopped_start") ? sdk::Call() : call);
        DROVER_CHECK(break_process(task));
        DROVER_CHECK(break_filesystem(task));
        DROVER_CHECK(break_confinement(task));
        DROVER_TRY(sdk::StartedTask started, exec_.start_task(task));
        DROVER_CHECK(create_extra_cgroup(task));
        // The suite's first start only tests that the task can be seen.
        if (has("abandons_stopped_start") && !started_here_.empty() && !call.sleep(kMinute))
            return Error(Code::Cancelled, "stopped");
        started_here_.insert(task.id);
        job_env_ = task.env;
        return started;
    }
    Status recover_task(const sdk::TaskHandle& handle) override {
        job_env_ = handle.config.env;
        return overlooks(handle.config.id) ? sdk::task_not_found(handle.config.id)
                                           : exec_.recover_task(handle);
    }
    Result<std::vector<std::string>> stored_task_ids() override {
        if (has("lists_from_memory")) return std::vector(started_here_.begin(), started_here_.end());
        return exec_.stored_task_ids();
    }
    Status wait_task(const std::string& id, sdk::ExitCallback done) override {
        return exec_.wait_task(id, std::move(done));
    }
    Status stop_task(const std::string& id, int64_t timeout_ns, const std::string& signal) override {
        const auto lock = serialize();
        if (has("abandons_stopped_start")) return {};
        if (has("never_kills")) return exec_.signal_task(id, signal);
        kill_if_moved(id);
        if (has("stops_with_environment"))
            DROVER_CHECK(sdk::run_exec_captured(host_program({"/bin/true"}, job_env_), kMinute));
        if (has("kills_at_once")) timeout_ns = 0;
        if (has("has_own_grace_period")) timeout_ns = kSecond;
        if (has("waits_without_signal")) return exec_.stop_task(id, timeout_ns, "SIGCONT");
        return exec_.stop_task(id, timeout_ns, has("ignores_kill_signal") ? "" : signal);
    }
    Status destroy_task(const std::string& id, sdk::Force force) override {
        if (overlooks(id)) return {};
        kill_if_moved(id);
        if (has("stops_namesakes"))
            for (const std::string& other : started_here_) (void)exec_.stop_task(other, 0, "SIGKILL");
        return exec_.destroy_task(id, force);
    }
    Result<sdk::TaskStatus> inspect_task(const std::string& id) override { return exec_.inspect_task(id); }
    Status signal_task(const std::string& id, const std::string& signal) override {
        if (has("drops_signals") || (has("drops_sigkill") && signal == "SIGKILL")) return {};
        if (has("drops_signals_after_recovery") && !started_here_.contains(id)) return {};
        return exec_.signal_task(id, has("dies_of_signals") ? "SIGKILL" : signal);
    }
    Result<sdk::ExecOutput> exec_task(const std::string& id, const std::vector<std::string>& command,
                                      int64_t timeout_ns) override {
        DROVER_TRY(const auto careless, careless_program(id, {.command = command}));
        return careless ? sdk::run_exec_captured(*careless, timeout_ns)
                        : exec_.exec_task(id, command, timeout_ns);
    }
    Result<sdk::ExitResult> exec_task_streaming(const std::string& id, const sdk::ExecRequest& request,
                                                sdk::ExecStream& stream) override {
        DROVER_TRY(const auto careless, careless_program(id, request));
        return careless ? sdk::run_exec(*careless, request, stream)
                        : exec_.exec_task_streaming(id, request, stream);
    }
    Result<sdk::CreatedNetwork> create_network(const std::string&, const std::string&) override {
        return sdk::CreatedNetwork{.network = {}, .created = true};
    }
    Status destroy_network(const std::string&, const sdk::NetworkIsolation&) override { return {}; }

 private:
    bool has(std::string_view fault) const { return config_.fault == fault; }

    bool overlooks(const std::string& id) const {
        return (has("needs_its_memory") || has("abandons_stopped_start")) && !started_here_.contains(id);
    }
    std::unique_lock<std::mutex> serialize() {
        return has("one_lock") ? std::unique_lock(mutex_) : std::unique_lock<std::mutex>();
    }

    Status break_process(sdk::TaskConfig& task) const {
        task.user = has("drops_user") ? "" : replace_all(task.user, "nomad-", "");
        if (has("rejects_user") && !task.user.empty())
            return Error(Code::InvalidArgument, "user is not supported");
        if (has("ignores_level") || has("shares_host_pids") || has("shares_host_ipc"))
            task.isolation = Isolation::Privileged;
        if (has("adds_system_group") && task.account)
            task.account = {.uid = task.account->uid, .gid = 6, .mapped = true};
        if (has("drops_environment")) task.env.clear();
        if (has("splits_variables"))
            for (auto& [key, value] : task.env) value = value.substr(0, value.find(' '));
        if (has("quotes_arguments")) DROVER_CHECK(pass_through_shell(task));
        if (has("drops_stdout")) task.stdout_path = "";
        if (has("drops_stderr")) task.stderr_path = "";
        if (has("merges_streams")) task.stderr_path = task.stdout_path;
        if (has("drops_limits")) task.resources = {};
        if (has("drops_memory_max")) task.resources.memory_max_mb = 0;
        if (has("drops_network")) task.network_isolation.reset();
        if (has("drops_dns")) task.dns.reset();
        return {};
    }

    Status break_filesystem(sdk::TaskConfig& task) const {
        if (has("drops_mounts")) task.mounts.clear();
        if (has("inverts_read_only"))
            for (sdk::Mount& mount : task.mounts) mount.read_only = !mount.read_only;
        if (has("drops_scratch_dir")) task.scratch_dir.clear();
        if (has("adds_device")) task.devices.push_back({"/dev/kmsg", "/dev/kmsg", "rw"});
        if (const auto data_dir = task.alloc_dir.substr(0, task.alloc_dir.rfind('/'));
            has("exposes_data_dir"))
            add_mount(task, data_dir, data_dir);
        if (has("drops_devices")) task.devices.clear();
        if (has("denies_devices"))
            for (sdk::DeviceNode& node : task.devices) node.cgroup_permissions = "m";
        if (has("replaces_secrets")) add_mount(task, "/secrets", task.task_dir() + "/tmp");
        if (has("replaces_directories")) {
            task.name = "other";
            for (const char* dir : {"/local", "/secrets", "/tmp"})
                DROVER_CHECK(make_dirs(task.task_dir() + dir, 0777));
        }
        return {};
    }

    Status break_confinement(sdk::TaskConfig& task) const {
        if (has("passes_plugin_environment")) task.env.merge(own_environment());
        if (has("gives_launcher_environment"))
            DROVER_CHECK(sdk::run_exec_captured(host_program({"/bin/true"}, task.env), kMinute));
        if (has("allows_system_users") && task.user != "0" && task.user != "root")
            task.isolation = Isolation::Privileged;
        if (has("runtime_takes_options")) DROVER_CHECK(wrap_command(task, "/usr/bin/env"));
        if (has("exposes_shared_memory")) add_mount(task, "/shm", "/dev/shm");
        if (has("shares_directory")) {
            const std::string shared = context().task_state_dir + "/.shared";
            DROVER_CHECK(make_dirs(shared, 0777));
            add_mount(task, "/data/cache", shared);
        }
        if (config_.fault.ends_with("_to_root")) {
            task.isolation = Isolation::Privileged;
            task.user = "0";
            task.account.reset();
        }
        if (has("exposes_sysfs_to_root")) add_mount(task, "/sys/bus/platform", "/sys/bus/platform");
        return {};
    }

    Result<std::optional<sdk::ExecProgram>> careless_program(const std::string& id,
                                                             const sdk::ExecRequest& request) {
        DROVER_TRY(sdk::TaskStatus status, exec_.inspect_task(id));
        return careless_exec(config_.fault, {status.attributes["pid"], job_env_, !started_here_.contains(id)},
                             request);
    }

    Status create_extra_cgroup(const sdk::TaskConfig& task) {
        if (!config_.fault.ends_with("_cgroup")) return {};
        const std::string parent = has("leaks_child_cgroup") ? context().cgroup_parent : config_.cgroup;
        DROVER_TRY(auto group, cgroup::Cgroup::create(join_path(
                                   parent, has("leaks_named_cgroup") ? task.alloc_id : new_uuid())));
        if (!has("leaks_used_cgroup")) return {};
        DROVER_TRY(sdk::TaskStatus status, exec_.inspect_task(task.id));
        return group.attach(std::stoi(status.attributes["pid"]));
    }

    // The exec driver kills by cgroup, so it would miss a task in the extra one.
    void kill_if_moved(const std::string& id) {
        auto status = exec_.inspect_task(id);
        if (!has("leaks_used_cgroup") || !status || status->state != sdk::TaskState::Running) return;
        if (const pid_t pid = std::stoi(status->attributes["pid"]); pid > 0) ::kill(pid, SIGKILL);
    }

    drivers::ExecDriver exec_;
    FaultConfig config_;
    std::mutex mutex_;
    std::set<std::string> started_here_;  // the suite starts one task at a time
    sdk::StringMap job_env_;              // of the last task
};

}  // namespace
}  // namespace drover::conformance

int main(int argc, char** argv) {
    return drover::sdk::serve<drover::conformance::FaultyDriver>(argc, argv);
}
