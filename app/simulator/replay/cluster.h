// SPDX-License-Identifier: Apache-2.0
// The scheduling path of a leader on one thread: state machine, batch queue, scheduler and plan check. It has
// no consensus, RPCs or heartbeats, which would dominate the cost of simulating months.
#pragma once
#include "base/clock.h"
#include "server-lite/broker/queue_report.h"
#include "server-lite/scheduler/scheduler.h"
#include "simulator/replay/replay.h"

namespace drover::server::replay {

// Builds a batch job. More than one member makes it a gang.
model::Job make_job(const JobId& id, const TaskSpec& request, int64_t members = 1, int64_t limit_ns = 0);

class Cluster {
 public:
    explicit Cluster(const Setup& setup) : setup_(setup), seeded_(setup.seed) {}

    // Stores the configuration and registers the nodes.
    Status start();
    void set_elapsed(int64_t elapsed_ns) { now_ = kEpoch + elapsed_ns; }

    // These run the scheduler until it has nothing left to do.
    Status submit(model::Job job);
    // Completes the jobs' allocations, if they have any, and garbage-collects the jobs.
    Status finish(const std::vector<JobId>& jobs);

    // Returns the jobs that were placed since the last call.
    std::vector<JobId> take_started() { return std::exchange(started_, {}); }
    // Returns the jobs that were preempted since the last call. A job can be in both lists.
    std::vector<JobId> take_preempted() { return std::exchange(preempted_, {}); }
    bool is_running(const JobId& job) const;
    // Applies a command without running the scheduler.
    Status apply(cmd::Command command);
    StatePtr state() const { return state_; }
    BatchQueue& queue() { return queue_; }
    cluster::QueueStatus queue_status() const {
        return report_queue(state_, queue_.entries(*state_), {[](const auto&) { return true; }}, now_);
    }

 private:
    static constexpr int64_t kEpoch = 1'609'459'200 * kSecond;  // 2021; the state treats time 0 as unset

    Status ensure_namespace(const std::string& name);
    Status run_scheduler();
    Status evaluate(const EvalPtr& eval);
    // Sets the status of the job's allocations that have not ended.
    Status report(const JobId& job, std::string_view client_status);
    Status remove(const JobId& job);

    const Setup& setup_;
    Seeded seeded_;
    int64_t now_ = kEpoch;
    std::shared_ptr<State> state_ = std::make_shared<State>();
    BatchQueue queue_;
    std::vector<EvalPtr> pending_;
    std::vector<JobId> started_, preempted_;
};

}  // namespace drover::server::replay
