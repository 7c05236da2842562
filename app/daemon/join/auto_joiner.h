// SPDX-License-Identifier: Apache-2.0
// Discovers and joins servers in the background: at startup, and again whenever the agent has lost its
// cluster. retry_join and Consul each have a thread, so that a slow one does not delay the other.
#pragma once
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "daemon/join/plan.h"
#include "http/canceller.h"

namespace drover::agent {
class ConsulClient;
}

namespace drover::daemon {

class AutoJoiner {
 public:
    // The callbacks run on the joiner's threads.
    struct Options {
        JoinPlan plan;
        bool server = false;
        std::shared_ptr<const agent::ConsulClient> consul;  // required if plan.consul
        std::function<bool()> connected;  // a server has a leader, or a client's heartbeats succeed
        // Returns the number of servers that were joined, not counting this agent.
        std::function<Result<int>(const std::vector<std::string>&, const http::Canceller&)> join;
        std::function<void()> give_up;  // called when retry_max is reached
    };

    explicit AutoJoiner(Options options);
    ~AutoJoiner();  // cancels lookups, and waits for a join in progress

 private:
    void run_retry_join();
    void run_consul();
    Result<int> try_retry_join();
    Result<int> try_consul();
    Result<int> join_some(std::vector<std::string> addresses);
    bool pause(int64_t ns);  // returns false when the joiner stops

    const Options options_;
    const std::shared_ptr<http::Canceller> canceller_ = std::make_shared<http::Canceller>();
    std::mutex mutex_;
    std::condition_variable wake_;
    std::vector<std::thread> threads_;
};

}  // namespace drover::daemon
