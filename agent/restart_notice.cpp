// SPDX-License-Identifier: Apache-2.0
#include "agent/restart_notice.h"

#include <atomic>
#include <condition_variable>

#include "agent/common/identity.h"
#include "agent/host/record.h"
#include "agent/link/known_servers.h"
#include "agent/link/remote_cluster.h"
#include "base/files.h"
#include "model/node_instance.h"

namespace drover::agent {

std::jthread send_restart_notice(ports::ClusterPort& cluster, const std::string& client_dir) {
    if (!path_exists(join_path(client_dir, "client-id"))) return {};
    const auto identity = load_identity(client_dir, current_boot_id().value_or(""));
    if (!identity) return {};  // the start then fails with this error
    if (auto* remote = dynamic_cast<RemoteCluster*>(&cluster))
        if (auto known = load_servers(client_dir)) remote->set_servers(std::move(*known));
    cluster::NodeUpdateStatusRequest request;
    request.set_node_id(identity->node_id);
    request.set_secret_id(identity->secret_id);
    request.set_instance_id(identity->instance_id);
    request.set_status(model::kAgentRestarting);
    return std::jthread([&cluster, request](const std::stop_token& stop) {
        const auto unsent = std::make_shared<std::atomic<bool>>(true);
        const auto note_result = [unsent](const Result<cluster::NodeHeartbeatResponse>& result) {
            const Code code = result ? Code::Ok : result.error().code();
            *unsent = code == Code::Unavailable || code == Code::DeadlineExceeded;
        };
        std::mutex mutex;
        std::unique_lock lock(mutex);
        std::condition_variable_any pause;
        do {
            if (unsent->exchange(false))
                ports::call<cluster::NodeHeartbeatResponse>(cluster, "Node.UpdateStatus", request,
                                                            note_result);
        } while (!pause.wait_for(lock, stop, std::chrono::seconds(1), [&] { return stop.stop_requested(); }));
    });
}

}  // namespace drover::agent
