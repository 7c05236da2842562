// SPDX-License-Identifier: Apache-2.0
// HostVolumes: makes and removes the directories of dynamic host volumes, and looks whether registered ones
// are there. Keeps no state: each step may be done twice, and the servers hand it out until they hear its
// result. So an agent may be killed at any time.
#pragma once
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/identity.h"
#include "agent/strand.h"
#include "proto/cluster/volumes.pb.h"

namespace boost::asio {
class thread_pool;
}
namespace drover::ports {
class ClusterPort;
}

namespace drover::agent {

class HostVolumes : public std::enable_shared_from_this<HostVolumes> {
 public:
    // `root`: host_volumes_dir. `pool` is for what blocks; it and `cluster` outlive the io_context's threads.
    HostVolumes(boost::asio::io_context& io, boost::asio::thread_pool& pool, ports::ClusterPort& cluster,
                const Identity& identity, std::string root);
    ~HostVolumes();

    void look();  // the servers have something to do here; any thread

 private:
    void ask(cluster::VolumeWorkRequest request);
    void answered(const Result<cluster::VolumeListResponse>& work);

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    boost::asio::thread_pool& pool_;
    ports::ClusterPort& cluster_;
    const std::string node_id_, secret_id_, root_;
    boost::asio::steady_timer timer_;
    bool busy_ = false, again_ = false;
};

}  // namespace drover::agent
