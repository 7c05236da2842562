// SPDX-License-Identifier: Apache-2.0
// Voters: the servers that keep the state of their region together, so that a majority of them is enough. Who
// is there says gossip. They found the cluster once; from then on the leader takes in who comes, and lets go
// who has left. Who has only failed may come back, and keeps its place until a new one has come instead.
//
// A server founds when it knows exactly `bootstrap_expect` servers, itself included, and each of them answers
// that it knows the same ones and has no log yet. What a server knows only grows, so it never confirms two
// lists of one length: all who found do it with the same list, and their logs begin with the same entry.
// Servers with `bootstrap_expect = 0` are not counted; they wait until a leader adds them.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "base/result.h"
#include "server-lite/log/consensus.h"
#include "server-lite/log/raft_io/network.h"

namespace drover::model {
class ServerMembers;
}
namespace drover::ports {
class CancelToken;
}

namespace drover::server {

struct Core;
class WorkPool;

class PeerManager {
 public:
    explicit PeerManager(Core& core);  // which stops before this goes
    ~PeerManager();
    raft::Network& network() { return network_; }  // by which the logs reach one another
    grpc::Service& service() { return network_.service(); }

    void start();  // the core has started, and gossip too
    void leave();  // gossip has said goodbye: the others do not count on this server any more
    void stop();   // before gossip ends. If this server leads, another one takes over

 private:
    struct Server {
        raft::Peer peer;
        std::string name, expect;
        bool failed = false;
        uint32_t feature_level = 0;
    };
    using Servers = std::map<std::string, Server>;  // by id

    // Those of the region that have not left.
    Servers servers_in(const model::ServerMembers& members) const;
    void look();
    void look_later();
    void found(Servers known);
    void keep(const Servers& known);
    std::set<std::string> newcomers(const Servers& known, const std::vector<raft::Peer>& peers);
    template <class Response>
    Result<Response> ask(const Server& server, std::string_view method);
    void say(const std::string& why);
    // Of a leader that goes. Waits for some seconds at most.
    void last_wish(const std::function<void(raft::Consensus::Done done)>& wish);

    Core& core_;
    raft::GrpcNetwork network_;
    const std::unique_ptr<WorkPool> thread_;  // one

    std::mutex mutex_;  // of the two below
    std::shared_ptr<ports::CancelToken> asking_;
    bool stopped_ = false;

    // The thread's own.
    std::set<std::string> seen_;  // all that gossip has ever shown
    std::set<std::string> said_;  // and not again
};

}  // namespace drover::server
