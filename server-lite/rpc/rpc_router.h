// SPDX-License-Identifier: Apache-2.0
// Door: what every call passes before an endpoint sees it, whoever calls: this process or another, over
// gRPC. Applies what the method says of itself in cluster.proto (its Policy): who answers, and when.
//
//     call -> another region?    a server of that region
//             needs the leader?  this server, if it leads; else the one that does; while none does, wait
//             consistent?        barrier
//             may the caller?    403, with access control
//             done before?       the same answer again
//             endpoint
//
// What fails because a leader was lost is asked again, of the next one, under the same request_id: so it is
// done once. A blocking query does not stay on a server that is cut off (check_blocked). Thread-safe.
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

namespace drover::cluster {
class Policy;
}
namespace drover::ports {
class ServerChannel;
}

namespace drover::server {

struct Core;
class Endpoints;

class RpcRouter final : public ports::ClusterPort {
 public:
    // Where servers of another region are (host:port), at least one; or why it cannot be asked.
    using Region = std::function<Result<std::vector<std::string>>(const std::string& region)>;

    static constexpr int kHopsMax = 2;  // into another region, and to its leader

    RpcRouter(Core& core, Region region);
    ~RpcRouter() override;
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override {
        call(method, std::move(request), 0, std::move(done), cancel);
    }
    // `hops` servers have passed it on to this one.
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              int hops, Done done, const std::shared_ptr<ports::CancelToken>& cancel);
    // What waits is answered with Cancelled, and what comes later too. Blocks until no other server has
    // a call of this one.
    void stop();

 private:
    struct Visit;
    using VisitPtr = std::shared_ptr<Visit>;
    // A blocking query that waits on this server's state.
    struct Blocked {
        std::shared_ptr<ports::CancelToken> attempt;
        bool needs_leader = false;
        int64_t since = 0;
    };

    void enter(const VisitPtr& visit);
    Status judge(const Visit& visit) const;
    void answer(const VisitPtr& visit);
    bool answer_again(const VisitPtr& visit);
    void answered(const VisitPtr& visit, Result<std::unique_ptr<Message>> result);
    void pass_on(const VisitPtr& visit, const std::string& address);
    void came_back(const VisitPtr& visit, Result<std::unique_ptr<Message>> result);
    void try_again_later(const VisitPtr& visit, Error why);
    void look();
    void look_later();
    uint64_t add_blocked(const VisitPtr& visit, std::shared_ptr<ports::CancelToken> attempt);
    bool remove_blocked(uint64_t id);
    void check_blocked();
    void interrupted(const VisitPtr& visit);

    Core& core_;
    const std::unique_ptr<Endpoints> endpoints_;
    std::unordered_map<const google::protobuf::MethodDescriptor*, Authorizer> judges_;
    const Region region_;
    const uint64_t choice_;  // among the servers of another region
    std::mutex mutex_;
    std::condition_variable none_away_;
    bool stopped_ = false, looking_ = false;
    std::vector<VisitPtr> waiting_;  // for a leader, or to ask another region again
    // At another server, by what calls it back.
    std::map<std::shared_ptr<ports::CancelToken>, VisitPtr> away_;
    std::map<std::string, std::shared_ptr<ports::ServerChannel>> channels_;
    std::map<uint64_t, Blocked> blocked_;
    uint64_t last_blocked_ = 0;
    bool checking_blocked_ = false;
    int64_t healthy_at_ = 0;  // when check_blocked last found this server healthy
};

}  // namespace drover::server
