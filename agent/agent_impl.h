// SPDX-License-Identifier: Apache-2.0
// The client agent's components. Only agent.cpp, agent_stop.cpp and agent_trials.cpp include this.
#pragma once
#include <boost/asio/thread_pool.hpp>
#include <thread>

#include "agent/agent.h"
#include "agent/agent_files.h"
#include "agent/alloc/alloc_registry.h"
#include "agent/alloc/docker_routing.h"
#include "agent/alloc/hooks/factories.h"
#include "agent/alloc/prefetcher.h"
#include "agent/allocdir/disk_image.h"
#include "agent/allocdir/user_pool.h"
#include "agent/artifacts/artifacts.h"
#include "agent/cgroup_parent.h"
#include "agent/client_stats.h"
#include "agent/common/client_config.h"
#include "agent/common/host_id.h"
#include "agent/common/reported_conditions.h"
#include "agent/common/shutdown_limits.h"
#include "agent/common/strand.h"
#include "agent/devices/accelerator_monitor.h"
#include "agent/devices/device_claims.h"
#include "agent/devices/device_manager.h"
#include "agent/devices/node_check.h"
#include "agent/host/plugin_host.h"
#include "agent/host/record.h"
#include "agent/integrations/integrations.h"
#include "agent/link/await_reports.h"
#include "agent/link/known_servers.h"
#include "agent/link/node_credentials.h"
#include "agent/link/remote_cluster.h"
#include "agent/link/server_link.h"
#include "agent/memory_protector.h"
#include "agent/metrics/disk_monitor.h"
#include "agent/metrics/host_stats.h"
#include "agent/metrics/node_metrics.h"
#include "agent/metrics/oom_watcher.h"
#include "agent/metrics/usage_reporter.h"
#include "agent/network/alloc_network.h"
#include "agent/node_metadata.h"
#include "agent/node_service.h"
#include "agent/restore_reporter.h"
#include "agent/services/node_services.h"
#include "agent/start_logd.h"
#include "agent/storage/csi/csi.h"
#include "agent/storage/volumes/host_volumes.h"
#include "agent/store/store.h"
#include "agent/task/sign_identity.h"
#include "agent/trials/lost_addresses.h"
#include "agent/wiring.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "fingerprint/fingerprint.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

class ClientAgent::Impl {
 public:
    Impl(ClientOptions options, ports::ClusterPort& cluster)
        : options_(std::move(options)),
          client_(options_.config->client()),
          cluster_(cluster),
          work_(boost::asio::make_work_guard(io_)),
          gc_timer_(io_) {}
    ~Impl() { stop(StopKind::Orderly); }

    Status start();
    void stop(StopKind kind);
    void reload(std::shared_ptr<const model::Node> node, std::string plugin_dir,
                std::vector<PluginBlock> plugins);

    ports::NodePort& port() { return *service_; }
    PluginHost& plugins() { return *host_; }
    const Identity& identity() const { return identity_; }
    Status health() const;

 private:
    static constexpr const char* kComponent = "client";
    static constexpr int kIoThreads = 2;

    Status open_state();
    Status start_host();
    void start_threads();
    void make_networks();
    void make_link();
    void make_service();
    void change_node(const std::function<void(model::Node&)>& change);
    void describe_node();
    void start_trials();
    void check_state_writable();
    void check_machine();
    void check_bridge();
    void note_missing_driver(const DriverStatus& status);
    // Runs `work` on the blocking pool after `delay_ns`, and then `period_ns` after each of its ends.
    void repeat(int64_t delay_ns, int64_t period_ns, std::function<void()> work);
    void look_around_later();
    void apply_devices(model::Node& node) const;
    void check_gpu_memory_later();
    std::shared_ptr<const model::Node> node() const {
        std::lock_guard lock(node_mutex_);
        return node_;
    }

    ClientOptions options_;
    // Its directories made complete, its cgroup_parent empty where none can be made.
    agentconfig::Client client_;
    ports::ClusterPort& cluster_;
    Identity identity_;
    Store::Contents contents_;
    std::string boot_id_;

    mutable std::mutex node_mutex_;
    std::shared_ptr<const model::Node> node_;
    std::unique_ptr<NodeMetadata> metadata_;
    ReportedConditions conditions_{
        [this] { change_node([this](model::Node& own) { conditions_.apply(own); }); }};
    bool bridge_works_ = false;  // only check_bridge() uses it

    std::mutex machine_mutex_;             // guards the next four; taken before node_mutex_
    model::Node machine_{*options_.node};  // the fingerprint, from which describe_node() derives the node
    fingerprint::Refresher refresher_{*options_.config};
    LostAddresses lost_addresses_;
    bool stopping_ = false;  // describe_node() needs components that stop() removes

    // Torn down by stop() in the order that matters; what is left goes in reverse order of declaration.
    std::unique_ptr<Store> store_;
    std::unique_ptr<LogdClient> logd_;
    std::unique_ptr<UserPool> users_;  // before io_: runners, which hold ids, may end with its last handlers
    boost::asio::io_context io_{kIoThreads};
    std::unique_ptr<boost::asio::thread_pool> pool_, end_pool_, removal_pool_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_;
    std::vector<std::thread> threads_;
    std::unique_ptr<PluginHost> host_;
    std::shared_ptr<DeviceClaims> device_claims_;
    std::unique_ptr<DeviceManager> devices_;
    std::unique_ptr<AcceleratorMonitor> gpus_;
    std::unique_ptr<NodeCheck> node_check_;
    boost::asio::steady_timer gpu_timer_{io_};
    std::unique_ptr<OpenCall> driver_changes_;
    std::unique_ptr<OpenCall> device_changes_;
    std::unique_ptr<OpenCall> task_events_;
    std::unique_ptr<AllocNetworks> networks_;
    std::unique_ptr<Artifacts> artifacts_;
    std::unique_ptr<Integrations> integrations_;
    std::unique_ptr<NodeServices> services_;
    std::unique_ptr<Csi> csi_;
    std::unique_ptr<AllocRunner::Deps> runner_deps_;
    std::unique_ptr<AllocRegistry> registry_;
    std::unique_ptr<Prefetcher> prefetcher_;
    Prober prober_;
    std::unique_ptr<VolumeMonitor> volume_monitor_;
    std::shared_ptr<HostVolumes> volumes_;
    std::unique_ptr<RestoreReporter> restores_;
    std::unique_ptr<NodeCredentials> credentials_;
    std::unique_ptr<ServerLink> link_;
    std::unique_ptr<NodeMetrics> metrics_;
    std::unique_ptr<NodeService> service_;
    boost::asio::steady_timer gc_timer_;
    std::unique_ptr<DiskMonitor> disks_;
    std::unique_ptr<OomWatcher> oom_watcher_;
    std::unique_ptr<MemoryProtector> protector_;
    bool stopped_ = false;
    std::mutex stop_mutex_;
};

}  // namespace drover::agent
