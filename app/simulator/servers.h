// SPDX-License-Identifier: Apache-2.0
// A region's servers on simulated time, network and disks. Each runs the real Core, Raft and RpcRouter.
// Gossip and RPC forwarding are not simulated.
#pragma once
#include <map>
#include <memory>
#include <vector>

#include "ports/cluster_port.h"
#include "server-lite/log/consensus.h"
#include "server-lite/runtime/simulated_runtime.h"
#include "server-lite/server.h"
#include "server-lite/state/state.h"
#include "server-lite/state/state_store.h"

namespace drover::server::sim {

// The simulated servers of a region. call() sends each RPC to a server that believes it is the leader.
class Servers final : public ports::ClusterPort {
 public:
    // Called for each log entry that a server applies, including replays after a restart.
    using OnApply = std::function<void(size_t server, const raft::Entry& entry)>;

    // Each server stores its log in its own directory under options.data_dir. The data_dir may be empty only
    // for a single server that is never killed.
    static Result<std::unique_ptr<Servers>> start(SimulatedRuntime& world, ServerOptions options,
                                                  size_t count, OnApply on_apply = nullptr);
    ~Servers() override;

    size_t size() const { return servers_.size(); }
    void kill(size_t which);
    Status revive(size_t which);
    void set_partitioned(size_t which, bool partitioned);  // isolates it from the other servers
    // The state of a simulated disk: `Hanging` blocks log writes, and `Full` rejects them. Killing a server
    // loses its blocked writes.
    enum class Disk { Healthy, Hanging, Full };
    void set_disk(size_t which, Disk disk);
    void set_clock(size_t which, int64_t ahead_ns);
    // Makes all RPCs to the server fail, as an invalid certificate does. Its Raft streams keep working.
    void set_refusing(size_t which, bool refusing);

    // Replaces a server's scheduler workers, unless it is down.
    void set_workers(size_t which, int count,
                     const std::vector<std::string>& types = {"service", "batch", "system", "sysbatch"});
    // Sees each RPC that a follower's worker sends to the leader, and returns an extra delay for it. The RPC
    // is lost if the follower is killed or partitioned before it arrives.
    std::function<int64_t(size_t follower, const Message& request)> on_worker_rpc;

    // Restores a snapshot of `saved` as `operator snapshot restore` does, but without its file and root keys.
    // Advances simulated time. After an error, the restore may or may not take effect.
    Status restore(State saved, int64_t age_ns = 0);

    bool leads(size_t which) const;
    std::vector<raft::Standing> standings() const;  // running servers only
    StatePtr state() const;                         // the newest leader's state; null if there is no leader
    const StateStore* leader_store() const;         // likewise

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override;

    // Advances simulated time until the response arrives.
    template <class Response, class Request>
    Result<Response> call_sync(std::string_view method, Request request) {
        std::optional<Result<Response>> response;
        ports::call<Response>(*this, method, std::move(request),
                              [&response](Result<Response> result) { response = std::move(result); });
        while (!response) world_.run_for(10 * kMillisecond);
        return std::move(*response);
    }

 private:
    class Transport;
    class PeerChannel;
    struct Instance;
    Servers(SimulatedRuntime& world, ServerOptions options);
    int64_t latency();
    Status simulate_write(Instance& one);

    SimulatedRuntime& world_;
    const ServerOptions options_;
    OnApply on_apply_;
    std::vector<std::unique_ptr<Instance>> servers_;
};

}  // namespace drover::server::sim
