// SPDX-License-Identifier: Apache-2.0
// HostVolumes: makes and removes dynamic host volumes, itself or by plugins, and looks whether registered
// ones are there. Each step may be done twice, and the servers hand it out until they hear its result. So an
// agent may be killed at any time.
#pragma once
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/plugin_calls.h"
#include "agent/common/strand.h"
#include "agent/identity.h"
#include "agent/storage/volumes/volume_plugins.h"
#include "proto/cluster/volumes.pb.h"

namespace boost::asio {
class thread_pool;
}
namespace drover::agentconfig {
class Client;
}
namespace drover::ports {
class ClusterPort;
}

namespace drover::agent {

class HostVolumes : public std::enable_shared_from_this<HostVolumes> {
 public:
    // `client` names every directory. `pool` is for what blocks; it and `cluster` outlive the io_context's
    // threads.
    HostVolumes(boost::asio::io_context& io, boost::asio::thread_pool& pool, ports::ClusterPort& cluster,
                const Identity& identity, const agentconfig::Client& client);
    ~HostVolumes();

    // Once, before all else: has the plugins make their volumes again. After a reboot it waits for that,
    // since tasks are about to start; otherwise tasks run, and the servers must hear from the node soon.
    void restore(const std::string& boot_id);
    void look();  // the servers have something to do here; any thread

 private:
    void ask(cluster::VolumeWorkRequest request);
    void answered(const cluster::VolumeWorkRequest& asked, const Result<cluster::VolumeListResponse>& work);
    // Tells the servers when all are done; `done` comes before that, on any thread.
    void work_on(cluster::VolumeWorkRequest request, std::function<void()> done);

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    boost::asio::thread_pool& pool_;
    ports::ClusterPort& cluster_;
    const std::string node_id_, secret_id_;
    const VolumePlugins plugins_;
    boost::asio::steady_timer timer_;
    bool busy_ = false, again_ = false;
    PluginCalls calls_;  // last: its threads use the rest
};

}  // namespace drover::agent
