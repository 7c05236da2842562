// SPDX-License-Identifier: Apache-2.0
// Creates and deletes dynamic host volumes, directly or through plugins, and checks that registered ones
// exist. Crash-safe: each operation is idempotent, and the servers resend it until they receive its result.
#pragma once
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>
#include <mutex>

#include "agent/common/identity.h"
#include "agent/common/plugin_calls.h"
#include "agent/common/strand.h"
#include "agent/storage/volumes/volume_monitor.h"
#include "agent/storage/volumes/volume_plugins.h"
#include "proto/cluster/volumes.pb.h"

namespace drover::agentconfig {
class Client;
}
namespace drover::ports {
class ClusterPort;
}

namespace drover::agent {

class HostVolumes : public std::enable_shared_from_this<HostVolumes> {
 public:
    // All directories in `client` must be set. `monitor` and `cluster` must outlive the
    // io_context's threads.
    HostVolumes(boost::asio::io_context& io, VolumeMonitor& monitor, ports::ClusterPort& cluster,
                const Identity& identity, const agentconfig::Client& client);
    ~HostVolumes();

    // Asks the plugins to recreate their volumes. Call it once at startup. After a reboot it blocks, because
    // tasks need the volumes to start. Otherwise it works in the background, so that the first heartbeat is
    // not delayed.
    void restore(const std::string& boot_id);
    void sync();  // fetches pending operations from the servers; thread-safe
    std::vector<model::HostVolume> created() const;  // the volumes on this node; blocking and thread-safe

 private:
    void send(cluster::VolumeWorkRequest request);
    void on_response(const cluster::VolumeWorkRequest& sent, const Result<cluster::VolumeListResponse>& work);
    // Performs the operations, calls `done` on any thread, and then reports the results to the servers.
    void perform(cluster::VolumeWorkRequest request, std::function<void()> done);
    void check_and_reconcile(model::HostVolume& volume, const std::function<void(const Status&)>& done);
    void reconcile(model::HostVolume& volume, const std::function<void(const Status&)>& done);

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    VolumeMonitor& monitor_;
    ports::ClusterPort& cluster_;
    const std::string node_id_, secret_id_;
    const VolumePlugins plugins_;
    boost::asio::steady_timer timer_;
    bool busy_ = false, again_ = false;
    std::mutex root_mutex_;
    std::string root_at_startup_;  // the file system of host_volumes_dir
    PluginCalls calls_;            // destroyed first, because its threads use the other members
};

}  // namespace drover::agent
