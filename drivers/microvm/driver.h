// SPDX-License-Identifier: Apache-2.0
// The microvm driver. To ProcessDriver, a task's process is its relay (relay.h); this class prepares the
// relay's files, and sends signals and commands through it.
#pragma once
#include "drivers/microvm/config.h"
#include "drivers/microvm/initrd.h"
#include "drivers/microvm/probe.h"
#include "drover/directory.h"
#include "drover/process_driver.h"

namespace drover::microvm {

class MicrovmDriver final : public sdk::ProcessDriver {
 public:
    std::string name() const override { return "microvm"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override;
    std::optional<sdk::HclSpec> config_schema() const override;
    sdk::HclSpec task_config_schema() const override;
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override;
    sdk::Fingerprint fingerprint() override;

    // Most of a start is waiting for an image, which must not delay other tasks.
    size_t starts_at_once() const override { return SIZE_MAX; }
    Status prefetch_task(const sdk::TaskConfig& task) override;
    Status wait_task(const std::string& task_id, sdk::ExitCallback done) override;
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    Result<sdk::TaskStatus> inspect_task(const std::string& task_id) override;
    Result<uint64_t> task_disk_usage(const std::string& task_id) override;
    Status signal_task(const std::string& task_id, const std::string& signal) override;
    Result<sdk::ExecOutput> exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                      int64_t timeout_ns) override;
    Result<sdk::ExitResult> exec_task_streaming(const std::string& task_id, const sdk::ExecRequest& request,
                                                sdk::ExecStream& stream) override;

 private:
    struct Settings {
        PluginConfig plugin;
        double core_mhz = 0;
        std::shared_ptr<sdk::ImageStore> images;
    };
    // What later calls need to know about a task. It is written before anything that cleanup() must remove.
    struct Record {
        std::string scratch_disk, network_namespace, image_id, stop_signal;
        bool prepared = false;
        static const sdk::Schema<Record>& schema();
    };

    // start.cpp
    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& task) override;
    Status cleanup(const std::string& task_id) override;
    Status prepare_files(const sdk::TaskConfig& task, const VmConfig& config, Machine machine);
    Result<std::string> launch_file(const sdk::TaskConfig& task) const;
    Record read_record(const std::string& task_id) const;

    Result<Settings> settings() const;
    // Chooses the backend, and finds its programs.
    static Result<Machine> find_machine(const PluginConfig& plugin);
    Result<Machine> check_host(const Settings& current) const;
    std::optional<Status> probe(const PluginConfig& plugin, const Machine& machine);
    Result<UniqueFd> connect_to_relay(const std::string& task_id);
    std::string own_dir() const { return state_dir() + "/.microvm"; }
    std::string vm_dir(const std::string& task_id) const {
        return own_dir() + "/vms/" + sdk::task_dir_name(task_id);
    }

    mutable std::mutex settings_mutex_;
    Settings settings_;
    BootFiles boot_files_;
    Probe probe_;
};

}  // namespace drover::microvm
