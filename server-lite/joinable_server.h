// SPDX-License-Identifier: Apache-2.0
// The Server of an agent. A server that starts alone creates a cluster. If nobody has used that cluster when
// `server join` names another one in the same region, the Server is replaced by an empty one that joins.
// The HTTP API and the client hold this object's ports, which outlast the replacement. Thread-safe.
#pragma once
#include <condition_variable>
#include <memory>
#include <mutex>

#include "ports/cluster_port.h"
#include "ports/members_port.h"
#include "server-lite/server.h"

namespace drover::server {

class JoinableServer final : private ports::ClusterPort, private ports::MembersPort {
 public:
    static Result<std::unique_ptr<JoinableServer>> start(ServerOptions options);

    // These delegate to the current Server. Requests fail with Unavailable while it is being replaced.
    ports::ClusterPort& port() { return *this; }
    ports::MembersPort* members();
    Status health();
    void leave();
    void stop();

 private:
    explicit JoinableServer(ServerOptions options) : options_(std::move(options)) {}

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override;
    Result<int> join(const std::vector<std::string>& addresses) override;
    Status force_leave(const std::string& name, bool prune) override;
    Result<ports::GossipKeys> keyring(const std::string& action, const std::string& key) override;

    // The current Server is not replaced while a Borrowed pointer exists.
    struct Release {
        JoinableServer* owner;
        void operator()(Server* server) const;
    };
    using Borrowed = std::unique_ptr<Server, Release>;
    Borrowed borrow();  // null while the Server is being replaced

    // These need `admin_mutex_`.
    Result<ports::MembersPort*> gossip();
    std::unique_ptr<Server> detach();
    Status restart(int64_t bootstrap_expect);
    Result<int> discard_and_join(const std::vector<std::string>& addresses);

    const ServerOptions options_;
    std::mutex admin_mutex_;  // serializes membership operations and stop()
    std::mutex mutex_;
    std::condition_variable released_;
    size_t borrowers_ = 0;
    std::unique_ptr<Server> server_;  // changed with both mutexes held
};

}  // namespace drover::server
