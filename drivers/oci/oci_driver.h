// SPDX-License-Identifier: Apache-2.0
// OciDriver: runs container images under the shim and an OCI runtime, without a daemon.
//
// <state_dir>/.oci/<task>/ is a task's bundle directory. It is created before anything else of the task and
// removed last, so that cleanup() needs only the task's ID, after a kill at any step or a reboot.
#pragma once
#include <atomic>
#include <thread>

#include "drivers/bundle/bundle.h"
#include "drivers/bundle/trial.h"
#include "drivers/common/process_driver.h"
#include "drivers/container/image_config.h"
#include "drivers/images/store.h"
#include "drivers/oci/oci_config.h"

namespace drover::drivers::oci {

class OciDriver : public ProcessDriver {
 public:
    ~OciDriver() override;

    std::string name() const override { return "oci"; }
    sdk::Capabilities capabilities() const override;
    std::optional<sdk::HclSpec> config_schema() const override { return plugin_config_spec(); }
    sdk::HclSpec task_config_schema() const override { return docker_task_schema().spec(); }
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override;
    sdk::Fingerprint fingerprint() override;
    Status check_start(const sdk::TaskConfig& task);  // see check_command.h

    Status prefetch_task(const sdk::TaskConfig& task) override;
    Result<sdk::StartedTask> start_task(const sdk::TaskConfig& task) override;
    // A slow pull must not delay other tasks, so await_launch_slot() limits only the work after it.
    size_t starts_at_once() const override { return SIZE_MAX; }
    Status recover_task(const sdk::TaskHandle& handle) override;
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    Result<sdk::TaskStatus> inspect_task(const std::string& task_id) override;
    Result<sdk::TaskStorage> task_storage(const std::string& task_id) override;
    Status confine_task(const std::string& task_id, const std::string& shared_cpus) override;
    // These also serve the commands in base/image_commands.h.
    Result<sdk::ExecOutput> exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                      int64_t timeout_ns) override;
    Result<sdk::ExitResult> exec_task_streaming(const std::string& task_id, const sdk::ExecRequest& request,
                                                sdk::ExecStream& stream) override;

 private:
    // Stored in the bundle directory. It is not synced, because the task does not survive a reboot either.
    struct Record {
        std::string task_id, task_dir;
        int64_t created_unix_ns = 0;
        bool prepared = false;  // the bundle is complete, and a container may be using it
        std::string image_id, stop_signal, address;
        std::map<std::string, int32_t> ports;
        bool own_cpuset = false;

        static const sdk::Schema<Record>& schema();
        static Result<Record> read(const std::string& dir);
        Status write(const std::string& dir) const;
        std::optional<sdk::DriverNetwork> network() const;
    };
    struct Start {
        std::stop_source stop;      // stopped with the call's token, or by recover_task()
        int64_t slot_until_ns = 0;  // monotonic
    };

    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& task) override;
    Status cleanup(const std::string& task_id) override;
    Error explain(Error error, const std::string& task_id) override;
    Result<sdk::ExecProgram> exec_program(const sdk::ProcessTask& task,
                                          const sdk::ExecRequest& request) override;

    OciPluginConfig config() const;
    // Returns runc's version. Runs it only after its file_identity() has changed.
    std::string runtime_version(const std::string& path, const std::string& identity);
    Status try_runtime(const std::string& runtime);
    // Returns true if containers can use the profile. Loads it again if an operator has unloaded it.
    bool ensure_apparmor_profile() const;
    std::string images_dir() const;
    images::Store store() const { return images::Store(images_dir()); }
    sdk::ImageSettings image_settings() const { return to_image_settings(config().docker); }
    std::string bundles_dir() const { return state_dir() + "/.oci"; }
    std::string bundle_dir(const std::string& task_id) const {
        return bundles_dir() + "/" + sdk::task_dir_name(task_id);
    }

    Status check_data_root() const;
    // Creates the directory for the task's writable layer and volumes, and returns its path.
    Result<std::string> make_layer_dir(const sdk::TaskConfig& task) const;
    void remove_orphaned_layers() const;
    Result<std::string> image_command(const std::vector<std::string>& command);
    Status streamed_image_command(const std::vector<std::string>& command, sdk::ExecStream& stream);
    void count_pull(bool succeeded) { ++(succeeded ? pulls_ : pull_failures_); }

    images::Request image_request(const sdk::TaskConfig& task);
    Result<images::Image> acquire_image(const sdk::TaskConfig& task, const DockerTaskConfig& wanted);
    Status build_bundle(const sdk::TaskConfig& task, const images::Image& image, const cdi::Edits& edits,
                        Bundle bundle, Record& record);
    std::shared_ptr<Start> find_start(const std::string& task_id) const;
    Status await_launch_slot(const std::string& task_id);

    // Returns the tasks on disk whose IDs have this prefix, and that the agent has not started or recovered.
    std::vector<Record> unclaimed_tasks(const std::string& id_prefix);
    void remove_dangling_tasks(const DockerDangling& policy);
    void request_collection();
    void run_collector();

    std::atomic<int64_t> cores_ = 1;
    std::atomic<uint64_t> pulls_ = 0, pull_failures_ = 0;
    std::atomic<bool> apparmor_works_ = false;  // the last trial container ran under the profile

    mutable std::mutex mutex_;  // guards the members below
    OciPluginConfig config_ = *decode_plugin_config("");
    std::string versioned_runtime_, runtime_version_;
    std::map<std::string, std::shared_ptr<Start>> starts_;
    const size_t slots_ = ProcessDriver::starts_at_once();
    std::condition_variable_any slot_freed_;
    images::StoreUsage usage_;  // after the last collection
    bool collection_requested_ = false, closing_ = false;
    std::condition_variable collector_wakeup_;
    std::thread collector_;  // started once there is something to collect

    std::atomic<uint64_t> failed_launches_ =
        0;                   // a new trial tells whether the task or the node was at fault
    BackgroundTrial trial_;  // last, because its thread uses the other members
};

}  // namespace drover::drivers::oci
