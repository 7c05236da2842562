// SPDX-License-Identifier: Apache-2.0
// Wraps an agent's Server so that it can be replaced at run time. A server that starts alone creates its own
// cluster. If that cluster is still unused when `server join` names another cluster in the same region, the
// Server is replaced by an empty one, which joins. The HTTP API and the client call this wrapper, so their
// references stay valid. Thread-safe.
#pragma once
#include <condition_variable>
#include <memory>
#include <mutex>

#include "ports/cluster_port.h"
#include "ports/members_port.h"
#include "server-lite/server.h"

namespace drover::cluster {
class GossipKeySet;
}

namespace drover::server {

class JoinableServer final : private ports::ClusterPort, private ports::MembersPort {
 public:
    static Result<std::unique_ptr<JoinableServer>> start(ServerOptions options);

    // These delegate to the current Server. Requests fail with Unavailable while it is being replaced.
    ports::ClusterPort& port() { return *this; }
    ports::MembersPort* members();
    Status health();
    // Joins like members()->join(), but never discards this server's cluster. Must return before stop().
    Result<int> join_discovered(const std::vector<std::string>& addresses);
    // For certificate renewal. They too must return before stop(), and return empty values without a Server.
    ClusterView cluster_view();
    std::vector<std::string> peer_addresses();
    cluster::GossipKeySet gossip_keyring();
    Status adopt_gossip_keyring(const cluster::GossipKeySet& offered);
    void leave();
    void stop();

 private:
    explicit JoinableServer(ServerOptions options) : options_(std::move(options)) {}

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override;
    Result<int> join(const std::vector<std::string>& addresses) override;
    Status force_leave(const std::string& name, bool prune) override;
    Result<ports::GossipKeys> keyring(const std::string& action, const std::string& key) override;

    // The deleter of a `Borrowed` pointer. The current Server is not replaced while such a pointer exists.
    struct Release {
        JoinableServer* owner;
        void operator()(Server* server) const;
    };
    using Borrowed = std::unique_ptr<Server, Release>;
    Borrowed borrow();  // null while the Server is being replaced

    // The caller of the next four methods must hold `admin_mutex_`.
    Result<ports::MembersPort*> gossip();
    std::unique_ptr<Server> detach();
    Status restart(int64_t bootstrap_expect);
    Result<int> discard_and_join(const std::vector<std::string>& addresses);

    const ServerOptions options_;
    std::mutex admin_mutex_;  // serializes membership operations and stop()
    std::mutex mutex_;
    std::condition_variable released_;
    size_t borrowers_ = 0;
    std::unique_ptr<Server> server_;  // Changing `server_` requires both `admin_mutex_` and `mutex_`.
};

}  // namespace drover::server
