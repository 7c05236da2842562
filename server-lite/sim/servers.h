// SPDX-License-Identifier: Apache-2.0
// Servers: the servers of a region on simulated time, network and disks. Each is the product's own Core,
// Raft and door; left out are gossip, and calls that one server passes on to another.
#pragma once
#include <map>
#include <memory>
#include <vector>

#include "ports/cluster_port.h"
#include "server-lite/log/consensus.h"
#include "server-lite/runtime/simulated_runtime.h"
#include "server-lite/server.h"
#include "server-lite/state/state.h"

namespace drover::server::sim {

// As a port it is the way to whoever thinks that it leads.
class Servers final : public ports::ClusterPort {
 public:
    // Called for each log entry that a server applies, including replays after a restart.
    using OnApply = std::function<void(size_t server, const raft::Entry& entry)>;

    // Each server keeps its log in a folder of its own below options.data_dir. Only one that is alone, and
    // never killed, can do without.
    static Result<std::unique_ptr<Servers>> start(SimulatedRuntime& world, ServerOptions options,
                                                  size_t count, OnApply on_apply = nullptr);
    ~Servers() override;

    size_t size() const { return servers_.size(); }
    void kill(size_t which);
    Status revive(size_t which);
    void set_partitioned(size_t which, bool cut);  // from the other servers
    // Until it is Sound again, what the log writes hangs, or is refused. A kill loses what hangs.
    enum class Disk { Healthy, Hanging, Full };
    void set_disk(size_t which, Disk disk);

    std::vector<raft::Standing> standings() const;  // of those that live
    StatePtr state() const;                         // of the newest leader; null without one

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override;

    // Lets time pass until the answer is there.
    template <class Response, class Request>
    Result<Response> call_sync(std::string_view method, Request request) {
        std::optional<Result<Response>> answer;
        ports::call<Response>(*this, method, std::move(request),
                              [&answer](Result<Response> result) { answer = std::move(result); });
        while (!answer) world_.run_for(10 * kMillisecond);
        return std::move(*answer);
    }

 private:
    class Wire;
    struct One;
    Servers(SimulatedRuntime& world, ServerOptions options);
    int64_t latency();
    Status pass_disk(One& one);

    SimulatedRuntime& world_;
    const ServerOptions options_;
    OnApply on_apply_;
    std::vector<std::unique_ptr<One>> servers_;
};

}  // namespace drover::server::sim
