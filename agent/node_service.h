// SPDX-License-Identifier: Apache-2.0
// NodeService: NodePort for the API in the same process: files, logs, statistics and requests about
// allocations, asked of their runners. Thread-safe; blocks on the disk and, for at most kAnswerNs, on a
// runner's strand, so it must not be called from the agent's own threads.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/alloc/alloc_registry.h"
#include "agent/logs/file_watches.h"
#include "agent/metrics/host_stats.h"
#include "ports/node_port.h"

namespace drover::agent {

class AllocNetworks;
class CheckResults;
class DeviceManager;
class AcceleratorMonitor;
class VolumeMonitor;
class NodeCheck;
class NodeCredentials;
class NodeMetadata;
class NodeMetrics;
class PluginHost;

class NodeService : public ports::NodePort {
 public:
    struct Sources {
        std::string node_id, node_secret;
        AllocRegistry* registry = nullptr;
        const AllocNetworks* networks = nullptr;
        boost::asio::io_context* io = nullptr;     // relays forwarded ports
        boost::asio::thread_pool* pool = nullptr;  // writes uploads
        std::string alloc_root;
        bool disable_remote_exec = false;
        double core_mhz = 0;
        std::function<std::map<std::string, std::map<std::string, std::string>>()> stats;
        const DeviceManager* devices = nullptr;
        const AcceleratorMonitor* gpus = nullptr;
        const NodeCheck* node_check = nullptr;
        VolumeMonitor* volumes = nullptr;
        const CheckResults* checks = nullptr;
        NodeMetrics* metrics = nullptr;
        PluginHost* plugins = nullptr;
        NodeMetadata* metadata = nullptr;
        NodeCredentials* credentials = nullptr;
    };
    explicit NodeService(Sources sources);
    ~NodeService() override;

    std::string node_id() const override;
    model::NodeMetaResponse metadata() const override;
    Status update_metadata(const model::NodeMetaRequest& request) override;
    Result<bool> clear_device_fault(const std::string& device_id) override;
    Status release_gpus(bool resume) override;
    Status return_gpus() override;
    Status accept_volume(const std::string& volume) override;
    Result<std::string> identity_claims_json() override;
    Status renew_identity() override;
    bool has_alloc(const std::string& alloc_id) const override;
    Result<std::vector<model::AllocFileInfo>> list_files(const std::string& alloc_id,
                                                         const std::string& path) override;
    Result<model::AllocFileInfo> stat_file(const std::string& alloc_id, const std::string& path) override;
    Result<UniqueFd> open_file(const std::string& alloc_id, const std::string& path) override;
    Result<std::unique_ptr<ports::FrameStream>> stream_file(const std::string& alloc_id,
                                                            const std::string& path,
                                                            const std::string& origin, int64_t offset,
                                                            bool follow) override;
    Result<std::unique_ptr<ports::FrameStream>> stream_logs(const ports::LogRequest& request) override;
    Result<Pieces> pack_disk(const std::string& alloc_id, const std::string& token, bool hard_links) override;
    Result<model::AllocResourceUsage> alloc_stats(const std::string& alloc_id,
                                                  const std::string& task) override;
    Result<model::AllocChecks> alloc_checks(const std::string& alloc_id) override;
    Result<model::HostStats> host_stats() override;
    void add_metrics(const ports::MetricsScope& sight, cluster::MetricsResponse& out) override;
    Status pause_task(const std::string& alloc_id, const std::string& task,
                      std::optional<bool> paused) override;
    Result<std::string> pause_state(const std::string& alloc_id, const std::string& task) override;
    Status restart_alloc(const std::string& alloc_id, const std::string& task, bool all_tasks,
                         const std::string& requester) override;
    Status signal_alloc(const std::string& alloc_id, const std::string& task, const std::string& signal,
                        const std::string& requester) override;
    Result<std::unique_ptr<ports::ExecSession>> exec(const ports::ExecRequest& request) override;
    Result<std::unique_ptr<ports::ExecSession>> forward_port(const ports::PortRequest& request) override;
    Result<std::unique_ptr<ports::ExecSession>> upload(const ports::UploadRequest& request) override;
    Status collect_alloc(const std::string& alloc_id) override;
    Status collect_all() override;
    Result<std::string> image_command(std::vector<std::string> command) override;
    Result<std::unique_ptr<ports::ExecSession>> image_session(std::vector<std::string> command) override;
    std::map<std::string, std::map<std::string, std::string>> stats() const override;
    std::string plugin_status_json() const override;
    Status restart_plugin(const std::string& name) override;

 private:
    Result<std::shared_ptr<AllocRunner>> runner(const std::string& alloc_id) const;
    using Reached = std::pair<std::shared_ptr<AllocRunner>, std::shared_ptr<const model::Allocation>>;
    Result<Reached> reach(
        const std::string& alloc_id) const;  // one that has not ended, where exec is allowed
    void add_device_stats(const model::Allocation& alloc, const std::string& task,
                          model::ResourceUsage& usage) const;

    Sources sources_;
    HostStatsProbe probe_;
    FileWatches watches_;
    std::mutex maintenance_mutex_;
};

}  // namespace drover::agent
