// SPDX-License-Identifier: Apache-2.0
// This server's scheduler workers. On the leader they take evaluations directly from the broker, and on a
// follower through a LeaderLink. Thread-safe.
#pragma once
#include "proto/cluster/workers.pb.h"
#include "server-lite/workers/leader_link.h"

namespace drover::server {

class EvalRunner;

class WorkerPool {
 public:
    // Each worker occupies one of `threads`.
    WorkerPool(const Replica& replica, ServerMetrics& metrics, WorkPool& threads)
        : replica_(replica), metrics_(metrics), threads_(threads), link_(replica) {}

    void start();  // uses the agent's configuration
    void stop();   // does not wait for the threads

    // Sets the runner of this server's term as leader. Must be reset to null before the term's broker stops.
    void set_runner(std::shared_ptr<EvalRunner> runner);
    // Follows a change of leader, and resumes dequeuing after a failure. Call it periodically.
    void refresh();

    // Replaces all workers. The old ones finish their evaluations first.
    Status configure(const cluster::WorkerConfig& wanted);
    cluster::WorkerConfig config() const;
    cluster::WorkerList list();

 private:
    struct Worker;
    void replace_workers(cluster::WorkerConfig wanted);
    void run(Worker& worker);
    void work_as_leader(Worker& worker, EvalRunner& runner);
    void work_as_follower(Worker& worker, const LeaderLink::Cancel& cancel);
    cluster::PlanOutcome plan(Worker& worker, const cluster::Assignment& assignment);
    cluster::PlanOutcome catch_up_and_plan(Worker& worker, const cluster::Assignment& assignment);

    const Replica& replica_;
    ServerMetrics& metrics_;
    WorkPool& threads_;
    LeaderLink link_;
    std::atomic<bool> stopped_ = false;

    mutable std::mutex mutex_;  // guards the members below
    std::condition_variable changed_;
    cluster::WorkerConfig config_;
    std::vector<std::shared_ptr<Worker>> workers_;
    std::shared_ptr<EvalRunner> runner_;
    // The Dequeue call in progress. Idle workers take turns, so that the leader assigns at most one
    // evaluation to a follower that has died.
    LeaderLink::Cancel dequeue_;
    bool may_dequeue_ = false;
    std::atomic<uint64_t> missed_index_ = 0;  // a lagging follower takes no work until it reaches this index
};

}  // namespace drover::server
