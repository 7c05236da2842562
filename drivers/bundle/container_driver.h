// SPDX-License-Identifier: Apache-2.0
// ContainerDriver: what drivers with containers share (exec, java): a task is a container of its own, started
// by runc (or crun) through the shim. Its root is this machine's directories or an image's, read-only or
// below layers that take what the task writes, plus the task's local, secrets, tmp and alloc. A driver adds
// the keys of its task config and the command line.
//
// <state_dir>/.<driver>/<task>/ has the bundle, the root and its layers, the runtime's state (--root) and its
// log. <state_dir>/.<driver>-files/ has what ended tasks left in their roots. The container's ID derives from
// the task's, so `runc delete --force` removes whatever a crash left.
#pragma once
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "drivers/bundle/isolation_config.h"
#include "drivers/bundle/root_files.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/common/process_driver.h"

namespace drover::drivers::oci {

class ContainerDriver : public ProcessDriver {
 public:
    sdk::Capabilities capabilities() const override;
    std::optional<sdk::HclSpec> config_schema() const override { return isolation_plugin_schema().spec(); }
    sdk::HclSpec task_config_schema() const final;  // the driver's own keys and the isolation's
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override;
    // Healthy: a trial command has run to its end as a task's would. Each runtime and program is tried until
    // it does.
    sdk::Fingerprint fingerprint() override;
    Result<sdk::StartedTask> start_task(const sdk::TaskConfig& task) override;
    Result<sdk::TaskStorage> task_storage(const std::string& task_id) final;
    Status check_start(const sdk::TaskConfig& task);  // see check_command.h

 protected:
    // The keys of a task's config beside the isolation's, as an object.
    virtual sdk::HclSpec command_schema() const = 0;
    // The container's argv: an absolute path (find_command() in `view`), then the arguments. May add to the
    // bundle what the command needs (environment, mounts). Errors are what the user sees.
    virtual Result<std::vector<std::string>> command_line(const sdk::TaskConfig& task,
                                                          const std::vector<ViewEntry>& view,
                                                          Bundle& bundle) = 0;
    // What to try, where tasks that have no image of their own see `view`: an absolute path, then arguments.
    // Empty: there is nothing to try.
    virtual Result<std::vector<std::string>> trial_command(const std::vector<ViewEntry>& view) const;
    // What its output tells of the driver, beside what each has.
    virtual Result<std::map<std::string, sdk::Attribute>> read_trial(const std::string& output) const;

 private:
    using CommandLine =
        std::function<Result<std::vector<std::string>>(const std::vector<ViewEntry>&, Bundle&)>;
    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& config) final;
    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& config, const std::string& group_path,
                                     const CommandLine& command_line);
    Result<std::string> try_command(const std::vector<std::string>& command);
    Status cleanup(const std::string& task_id) final;
    Error explain(Error error, const std::string& task_id) final;
    Result<sdk::ExecProgram> exec_program(const sdk::ProcessTask& task,
                                          const sdk::ExecRequest& request) final;

    IsolationPluginConfig config() const;
    Result<std::vector<std::string>> hidden_paths(const sdk::TaskConfig& task) const;
    Result<std::string> runtime() const;  // the absolute path
    std::string bundle_dir(const std::string& task_id) const;
    RootFiles root_files() const;
    RootFiles root_files(const std::string& dir) const;  // for a bundle, on the file system of its root

    std::atomic<int64_t> cores_ = 0;  // that tasks may use
    mutable std::mutex mutex_;
    IsolationPluginConfig config_;

    std::atomic<bool> launch_failed_ = false;  // a new trial tells whether the task or the node was at fault
    std::mutex trial_mutex_;                   // of these two
    std::string tried_;                        // which runtime and program; empty: none that works
    std::map<std::string, sdk::Attribute> attributes_;
};

// Where `command` is for the task, as find_command(); with the PATH of the task's environment.
Result<std::string> find_in_container(const std::string& command, const sdk::TaskConfig& task,
                                      const std::vector<ViewEntry>& view, const Bundle& bundle);

}  // namespace drover::drivers::oci
