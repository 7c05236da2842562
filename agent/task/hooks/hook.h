// SPDX-License-Identifier: Apache-2.0
// What is done around a task, as one table in order (agent/wiring.cpp). Most rows are functions that run
// before each start, on the blocking pool: they fill in the TaskConfig or prepare the disk. Others make a
// LifecycleHook, which may take its time before the start and hears of the task's further life. Both must be
// repeatable (the agent may die between any two), and leave nothing outside the allocation's directories, the
// client's state directory and the task's group (task_scope.h) that they do not find again.
#pragma once
#include <functional>
#include <memory>
#include <span>
#include <string>

#include "agent/allocdir/alloc_dir.h"
#include "agent/common/lifecycle_hook.h"
#include "agent/common/strand.h"
#include "agent/task/env.h"
#include "agent/task/stop_request.h"
#include "base/result.h"
#include "drover/device.h"
#include "drover/exec.h"
#include "drover/types.h"

namespace drover::agentconfig {
class Client;
}

namespace drover::client {
class TaskRecord;
}
namespace drover::model {
class AllocatedDeviceResource;
class MapValue;
class RunUsage;
class TaskEvent;
}  // namespace drover::model
namespace drover::ports {
class ExecSession;
class TaskSockets;
}  // namespace drover::ports

namespace drover::agent {

class LogCollector;

// The log component name, which matches Nomad's.
constexpr std::string_view kTaskLog = "client.alloc_runner.task_runner";

// Blocks on the device plugin.
using ReserveDevices = std::function<Result<sdk::DeviceReservation>(const model::AllocatedDeviceResource&,
                                                                    const sdk::DeviceClaim& task)>;

// All a hook sees. The messages are shared and const; `config` and `env` are the results.
struct TaskContext {
    std::shared_ptr<const model::Allocation> alloc;  // with its job
    const model::TaskGroup* group = nullptr;         // inside alloc
    const model::Task* task = nullptr;
    std::shared_ptr<const model::Node> node;
    sdk::Capabilities capabilities;
    AllocDir dir;
    std::string region;
    std::string cgroup_parent;
    std::string fifo_dir;  // <data_dir>/client/fifos/<alloc id>; most FIFOs are beside it and begin so
    const agentconfig::Client* client = nullptr;  // the agent's configuration
    uint32_t dynamic_user = 0;  // made for this task; 0: none
    std::optional<sdk::NetworkIsolation> network;  // none: the host's

    std::string shared_cpus = {};  // those that no task has reserved; empty: all
    int64_t deadline_ns = 0;       // Unix time at which the time limit ends; 0 without a limit
    uint32_t resumes = 0;          // see TaskRecord.resumes

    Owner owner;  // of the task's secrets, by the hook task_dir
    TaskEnv env;
    sdk::TaskConfig config;
    sdk::DeviceReservation devices;  // all of the task's, as they went into `config`
    std::shared_ptr<const void> api_socket = {};  // open as long as this is held

    std::map<std::string, sdk::UserAccount> accounts = {};      // those of users_to_resolve() that exist
    std::shared_ptr<const model::MapValue> driver_config = {};  // replaces the task's `config` block
    std::vector<std::string> notices = {};                      // become task events once the hooks have run

    bool logs_disabled() const;
    bool has_own_root() const;     // it sees /alloc, /local and /secrets, not the host's paths
    bool has_image_users() const;  // its user is an account of its image, unless an operator mapped it
    std::optional<Owner> host_ids(const std::string& user) const;  // from `accounts`
    // An exec or java task that runs as `owner` on the host, not as root. Valid after the hook task_dir.
    bool is_unprivileged_container() const;
    std::string consul_cluster() const;  // that its templates ask and its token is from
    // Sets a variable, and updates the entries of the `env` block that refer to it.
    void set_env(const std::string& name, const std::string& value);
    void add_devices(const sdk::DeviceReservation& reserved);
    std::string stream_id(const char* which) const;  // "<alloc id>/<task>/stdout"
    std::string fifo(const char* which) const;
    std::string output_path(const char* which) const;  // what the driver is told: the FIFO, or /dev/null
};

// Returns true for exec and java tasks, whose root file system and users come from the host.
bool is_host_container(const model::Task& task);

enum class HookFailure {
    Setup,
    Node,
    Validation,
    Download
};  // Node: a setup failure that is the node's fault

// A LifecycleHook's interface to its task. Use it only on the allocation's strand.
class TaskControl {
 public:
    virtual ~TaskControl() = default;
    virtual Strand strand() const = 0;
    // Returns the context of the latest start. prestart() may change `env` and `config`; after the start,
    // `config` is empty.
    virtual const std::shared_ptr<TaskContext>& context() const = 0;
    virtual const client::TaskRecord& record() const = 0;
    virtual StopRequest stop_request() const = 0;
    virtual void emit_event(model::TaskEvent event) = 0;
    // Shows why the start waits for something of the node; "" ends the wait. A long one may end the
    // allocation.
    virtual void await_node(const std::string& reason) = 0;
    virtual void add_usage(const model::RunUsage& more) = 0;
    virtual int64_t deadline() const = 0;  // of the current time limit, in Unix ns; 0 without one
    virtual void health_changed() = 0;     // re-evaluates deployment health after a check result changed
    // Restarts the task if it is running. With `counts`, the restart policy treats this as a failure.
    virtual void restart(const std::string& reason, bool counts) = 0;
    // Signals the task. Its event shows `reason`.
    virtual void signal(const std::string& signal, const std::string& reason,
                        std::function<void(Status)> done) = 0;
    virtual void fail(model::TaskEvent why) = 0;  // kills the task and marks it as failed
    virtual Result<std::unique_ptr<ports::ExecSession>> exec(const sdk::ExecRequest& request) = 0;
    // Read and write a hook's string in the task record, which survives agent restarts. The default is "".
    virtual std::string hook_state(const std::string& hook) const = 0;
    virtual void set_hook_state(const std::string& hook, const std::string& what) = 0;
};

struct Hook {
    const char* name;
    std::function<Status(TaskContext&)> run = {};
    // Set instead of `run`. Returns null if the task does not need the hook.
    std::function<std::shared_ptr<LifecycleHook>(TaskControl&)> make = {};
    HookFailure failure = HookFailure::Setup;  // which event a failure becomes
    bool again_to_recover = false;  // also run (without side effects) to rebuild the config of a running task
    // Completes "Waiting for ..." if the hook is slow. Consecutive `run` hooks use the text of the first.
    const char* awaits = "the task's setup";
};

// Returns the users that the operator denies to this task.
std::vector<std::string> denied_users(const TaskContext& context);

Status validate_hook(TaskContext& context);
Status task_dir_hook(TaskContext& context);
Status isolation_hook(TaskContext& context);
Status env_hook(TaskContext& context);
Status resources_hook(TaskContext& context);
Status volumes_hook(TaskContext& context);
Status devices_hook(TaskContext& context, const ReserveDevices& reserve);
Status logs_hook(TaskContext& context, LogCollector& logs);
Status api_socket_hook(TaskContext& context, ports::TaskSockets& sockets);
Status network_hook(TaskContext& context);
Status dispatch_payload_hook(TaskContext& context);

// What logs_hook has made in and beside `fifo_dir`, once logd has let go of it.
void remove_fifos(const std::string& fifo_dir, const std::string& task);

}  // namespace drover::agent
