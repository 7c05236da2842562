// SPDX-License-Identifier: Apache-2.0
// RuntimeDriver: a driver that confines its tasks with a container runtime, such as gVisor or LXC. It
// describes the job's payload and the runtime separately. The runtime runs as root and starts the SDK's init.
// Only the init's children get the job's user, environment and commands. Needs root and Linux 5.12.
//
// Threads and crashes: as for ProcessDriver.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "drover/process_driver.h"

namespace drover::sdk {

// What a job runs. The SDK adds the task's environment, directories, volumes and DNS settings.
struct Payload {
    std::string image;                 // a root file system on the host; each task writes to its own layer
    std::vector<std::string> command;  // a name without a slash is looked up in the task's PATH
    std::string work_dir = "/";
    std::optional<ProcessUser> user = {};  // default: task_user(), or 65534 if the job names none
};

// What a runtime needs to start a payload. The job chose only the hostname, which is a DNS name.
struct Sandbox {
    std::string name;      // unique on the node; letters, digits and '-'
    std::string dir;       // in memory, for the runtime's files; removed with the task
    std::string log_file;  // if the runtime writes its errors here, the first line explains a failed start
    std::string root;      // the task's root with all mounts, apart from /dev, /proc and /sys
    // These are empty in cleanup_runtime():
    std::vector<std::string> command = {};  // the init, to run as root and as PID 1 in `root`
    std::string hostname = {};
    std::vector<DeviceNode> devices = {};  // to bind-mount; the payload's user can open these nodes
};

// Returns the path of the image `name` in `image_dir`. Refuses any name that could select another directory.
Result<std::string> find_image_dir(const std::string& image_dir, const std::string& name);

class RuntimeDriver : public ProcessDriver {
 public:
    // Declares signals, exec, mounts, group networks and the host's users, but no isolation level: only the
    // author knows whether the runtime confines a task. Isolation::Baseline is the highest that works.
    Capabilities capabilities() const override;

    // Returns once the payload's command runs.
    Result<StartedTask> start_task(const TaskConfig& config) override;
    Status recover_task(const TaskHandle& handle) override;
    Status wait_task(const std::string& task_id, ExitCallback done) override;
    Result<TaskStatus> inspect_task(const std::string& task_id) override;
    Result<TaskStorage> task_storage(const std::string& task_id) override;
    Result<ExecOutput> exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                 int64_t timeout_ns) final;
    Result<ExitResult> exec_task_streaming(const std::string& task_id, const ExecRequest& request,
                                           ExecStream& stream) final;

 protected:
    virtual Result<Payload> payload(const TaskConfig& task) = 0;
    // Sets the command and arguments of `runtime`, which has the task's cgroup, limits, network and output,
    // and only PATH in its environment. The runtime must pass its output descriptors on, and stay in the
    // foreground until the init has exited. Called again if a start is repeated after a crash.
    virtual Status prepare_runtime(const TaskConfig& task, const Sandbox& sandbox, ProcessSpec& runtime) = 0;
    // Removes what the runtime has left outside the sandbox's directory. As for ProcessDriver::cleanup().
    virtual Status cleanup_runtime(const Sandbox& sandbox);

    // Checks that this node can create sandboxes from the images in `image_dir`, for fingerprint().
    Status check_host(const std::string& image_dir) const;

 private:
    Result<ProcessSpec> prepare(const TaskConfig& task) final;
    Status cleanup(const std::string& task_id) final;
    Status deliver_signal(const ProcessTask& task, int number, SignalTarget target) final;
    Status await_payload(const std::string& task_id);
};

}  // namespace drover::sdk
