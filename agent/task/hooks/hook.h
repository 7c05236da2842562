// SPDX-License-Identifier: Apache-2.0
// What is done around a task, as one table in order (order.cpp). Most rows are functions that run before each
// start, on the blocking pool: they fill in the TaskConfig or prepare the disk. Others make a LifeHook, which
// may take its time before the start and hears of the task's further life. Both must be repeatable (the agent
// may die between any two), and leave nothing outside the allocation's directories, the client's state
// directory and the task's group (task_scope.h) that they do not find again.
#pragma once
#include <functional>
#include <memory>
#include <span>
#include <string>

#include "agent/allocdir/alloc_dir.h"
#include "agent/common/lifecycle_hook.h"
#include "agent/common/strand.h"
#include "agent/task/env.h"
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
class TaskEvent;
}
namespace drover::ports {
class ExecSession;
class TaskSockets;
}  // namespace drover::ports

namespace drover::agent {

class LogdClient;
struct RunnerContext;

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
    LogdClient* logd = nullptr;  // null in tests: no logs are collected
    ports::TaskSockets* sockets = nullptr;  // null in tests: the task has none for the API
    std::function<Result<sdk::DeviceReservation>(const model::AllocatedDeviceResource&)> reserve;  // blocks

    std::string shared_cpus = {};  // those that no task has reserved; empty: all

    Owner owner;  // of the task's secrets, by the hook task_dir
    TaskEnv env;
    sdk::TaskConfig config;
    sdk::DeviceReservation devices;  // all of the task's, as they went into `config`
    std::shared_ptr<const void> api_socket = {};  // open as long as this is held

    bool logs_disabled() const;
    bool has_own_root() const;  // it sees /alloc, /local and /secrets, not the host's paths
    // An exec or java task that runs as `owner` on the host, not as root. Valid after the hook task_dir.
    bool is_unprivileged_container() const;
    std::string consul_cluster() const;  // that its templates ask and its token is from
    void add_devices(const sdk::DeviceReservation& reserved);
    std::string stream_id(const char* which) const;  // "<alloc id>/<task>/stdout"
    std::string fifo(const char* which) const;
    std::string output_path(const char* which) const;  // what the driver is told: the FIFO, or /dev/null
};

enum class HookFailure { Setup, Validation, Download };

// What a LifeHook sees of its task and asks of it; on the allocation's strand.
class TaskControl {
 public:
    virtual ~TaskControl() = default;
    virtual RunnerContext& agent() = 0;
    virtual Strand strand() const = 0;
    // Of the start under way or the last one; in prestart() `env` and `config` may be changed. After the
    // start `config` is empty.
    virtual const std::shared_ptr<TaskContext>& context() const = 0;
    virtual const client::TaskRecord& record() const = 0;
    virtual void show(model::TaskEvent event) = 0;
    virtual void health_changed() = 0;  // of its services: who judges the allocation looks again
    // Nothing unless it runs. The restart policy may count it as a failure, and then ends the task one day.
    virtual void restart(const std::string& reason, bool counts) = 0;
    virtual void signal(const std::string& signal, std::function<void(Status)> done) = 0;
    virtual void fail(model::TaskEvent why) = 0;  // it ends for good, as failed
    virtual Result<std::unique_ptr<ports::ExecSession>> exec(const sdk::ExecRequest& request) = 0;
    // What a hook wants to know again after the agent's death; "" when there is nothing. Kept as long as the
    // task.
    virtual std::string remembered(const std::string& hook) const = 0;
    virtual void remember(const std::string& hook, const std::string& what) = 0;
};

struct Hook {
    const char* name;
    HookFailure failure;    // which event a failure becomes
    bool again_to_recover;  // also run (without side effects) to rebuild the config of a running task
    Status (*run)(TaskContext&);
    // Instead of `run`; null when this task has nothing for it.
    std::shared_ptr<LifecycleHook> (*make)(TaskControl&) = nullptr;
};

std::span<const Hook> task_hooks();  // in order

Status validate_hook(TaskContext& context);
Status task_dir_hook(TaskContext& context);
Status isolation_hook(TaskContext& context);
Status env_hook(TaskContext& context);
Status resources_hook(TaskContext& context);
Status volumes_hook(TaskContext& context);
Status made_volumes_hook(TaskContext& context);  // checks dynamic host volumes, and grants access to them
Status devices_hook(TaskContext& context);
Status logs_hook(TaskContext& context);
Status api_socket_hook(TaskContext& context);
Status network_hook(TaskContext& context);
Status dispatch_payload_hook(TaskContext& context);
std::shared_ptr<LifecycleHook> make_csi_plugin_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_device_health_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_identity_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_vault_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_consul_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_connect_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_secrets_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_artifacts_hook(TaskControl& control);
std::shared_ptr<LifecycleHook> make_services_hook(TaskControl& task);

std::shared_ptr<LifecycleHook> make_templates_hook(TaskControl& control);

// What logs_hook has made in and beside `fifo_dir`, once logd has let go of it.
void remove_fifos(const std::string& fifo_dir, const std::string& task);

}  // namespace drover::agent
