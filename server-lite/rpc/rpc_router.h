// SPDX-License-Identifier: Apache-2.0
// Routes every RPC, in-process or gRPC, according to its method's policy option:
// 1. Forwards it if it is for another region.
// 2. Forwards it to the leader if it needs one, waiting through an election.
// 3. Waits for a log barrier if it is a consistent read.
// 4. Authorizes the caller, and makes a large request wait its turn.
// 5. Replays the earlier response if it is a duplicate write, and otherwise calls the endpoint.
//
// A write interrupted by a leader change is retried under the same request_id, so it is applied once.
// Blocking queries are interrupted if this server is partitioned. Thread-safe.
#pragma once
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "ports/cluster_port.h"
#include "server-lite/auth/authorizer.h"
#include "server-lite/rpc/write_gate.h"

namespace drover::ports {
class ServerChannel;
}

namespace drover::server {

class Replica;
class Endpoints;
class ServerMetrics;

class RpcRouter final : public ports::ClusterPort {
 public:
    // Returns at least one server address (host:port) in another region, or an error.
    using RegionLookup = std::function<Result<std::vector<std::string>>(const std::string& region)>;

    static constexpr int kHopsMax = 2;  // one hop to another region, and one to its leader

    RpcRouter(Replica& replica, TokenResolver& resolver, ServerMetrics& metrics, WorkPool& read_pool,
              RegionLookup region_lookup, const std::function<void(Endpoints&)>& register_endpoints);
    ~RpcRouter() override;
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override {
        call(method, std::move(request), 0, std::move(done), cancel);
    }
    // `hops` is the number of times that the request has been forwarded.
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              int hops, Done done, const std::shared_ptr<ports::CancelToken>& cancel);
    Status check_client_lineage(std::string_view lineage) const;  // see state/log_identity.h
    // Fails pending and later calls with Cancelled. Blocks until all forwarded calls have ended.
    void stop();

 private:
    struct PendingCall;
    using CallPtr = std::shared_ptr<PendingCall>;
    // A blocking query that waits on this server's state.
    struct Blocked {
        std::shared_ptr<ports::CancelToken> attempt;
        bool needs_leader = false;
        int64_t since = 0;
    };

    void route(const CallPtr& rpc);
    Status authorize(const PendingCall& rpc, const Message& request) const;
    void serve(const CallPtr& rpc);
    void resume(const CallPtr& rpc);
    bool replay_response(const CallPtr& rpc);
    void on_local_result(const CallPtr& rpc, Result<std::unique_ptr<Message>> result);
    void forward(const CallPtr& rpc, const std::string& address);
    void on_forward_result(const CallPtr& rpc, Result<std::unique_ptr<Message>> result);
    void retry_later(const CallPtr& rpc, Error error);
    void poll_pending();
    void schedule_poll();
    uint64_t add_blocked(const CallPtr& rpc, std::shared_ptr<ports::CancelToken> attempt);
    bool remove_blocked(uint64_t id);
    void check_blocked();
    void interrupted(const CallPtr& rpc);

    const Replica& replica_;
    TokenResolver& resolver_;
    ServerMetrics& metrics_;
    const std::unique_ptr<Endpoints> endpoints_;
    std::unordered_map<const google::protobuf::MethodDescriptor*, Authorizer> authorizers_;
    const RegionLookup region_lookup_;
    const uint64_t choice_;  // selects the preferred server in other regions
    WriteGate gate_;
    std::mutex mutex_;
    std::condition_variable none_forwarded_;
    bool stopped_ = false, poll_scheduled_ = false;
    std::vector<CallPtr> waiting_;  // calls waiting for a leader or for a retry
    // Calls in flight at other servers, keyed by their cancel token.
    std::map<std::shared_ptr<ports::CancelToken>, CallPtr> forwarded_;
    std::map<std::string, std::shared_ptr<ports::ServerChannel>> channels_;
    std::map<uint64_t, Blocked> blocked_;
    uint64_t last_blocked_ = 0;
    bool checking_blocked_ = false;
    int64_t healthy_at_ = 0;  // when check_blocked last found this server healthy
};

}  // namespace drover::server
