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

namespace drover::conformance {
namespace {

struct FaultConfig {
    std::string fault;
    std::string cgroup;  // the parent of extra cgroups; the test removes it
};
const auto kFaultSchema = sdk::Schema<FaultConfig>()
                              .optional("fault", &FaultConfig::fault)
                              .optional("cgroup", &FaultConfig::cgroup);

class FaultyDriver final : public sdk::Driver {
 public:
    std::string name() const override { return "faulty"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override {
        sdk::Capabilities claimed = exec_.capabilities();
        claimed.exec = false;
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
        return exec_.set_config("\x80", agent);  // an empty map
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
        DROVER_TRY(sdk::StartedTask started, exec_.start_task(task));
        DROVER_CHECK(create_extra_cgroup(task));
        // The suite's first start only tests that the task can be seen.
        if (has("abandons_stopped_start") && !started_here_.empty() && !call.sleep(kMinute))
            return Error(Code::Cancelled, "stopped");
        started_here_.insert(task.id);
        return started;
    }
    Status recover_task(const sdk::TaskHandle& handle) override {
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
        return exec_.stop_task(id, timeout_ns, signal);
    }
    Status destroy_task(const std::string& id, sdk::Force force) override {
        if (overlooks(id)) return {};
        kill_if_moved(id);
        return exec_.destroy_task(id, force);
    }
    Result<sdk::TaskStatus> inspect_task(const std::string& id) override { return exec_.inspect_task(id); }
    Status signal_task(const std::string& id, const std::string& signal) override {
        return has("drops_signals") ? Status() : exec_.signal_task(id, signal);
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
        if (has("ignores_level")) task.isolation = Isolation::Privileged;
        if (has("adds_system_group") && task.account)
            task.account = {.uid = task.account->uid, .gid = 6, .mapped = true};
        if (has("drops_environment")) task.env.clear();
        if (has("splits_variables"))
            for (auto& [key, value] : task.env) value = value.substr(0, value.find(' '));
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
        if (has("exposes_data_dir")) {
            sdk::Mount& mount = task.mounts.emplace_back();
            mount.task_path = mount.host_path = task.alloc_dir.substr(0, task.alloc_dir.rfind('/'));
        }
        if (has("drops_devices")) task.devices.clear();
        if (has("denies_devices"))
            for (sdk::DeviceNode& node : task.devices) node.cgroup_permissions = "m";
        if (const char* sockets = std::getenv("PLUGIN_UNIX_SOCKET_DIR"); sockets && has("exposes_host")) {
            sdk::Mount& mount = task.mounts.emplace_back();
            mount.task_path = mount.host_path = sockets;
        }
        if (has("replaces_directories")) {
            task.name = "other";
            for (const char* dir : {"/local", "/secrets", "/tmp"})
                DROVER_CHECK(make_dirs(task.task_dir() + dir, 0777));
        }
        return {};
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
};

}  // namespace
}  // namespace drover::conformance

int main(int argc, char** argv) {
    return drover::sdk::serve<drover::conformance::FaultyDriver>(argc, argv);
}
