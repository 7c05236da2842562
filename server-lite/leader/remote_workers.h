// SPDX-License-Identifier: Apache-2.0
// Serves the scheduler workers of followers (proto/cluster/scheduling.proto). Each Dequeue call starts a
// session: a thread that waits for an evaluation and runs it, with the follower computing the plans under a
// lease. Thread-safe.
#pragma once
#include "server-lite/leader/eval_runner.h"

namespace drover::server {

class RemoteWorkers final : public Duty {
 public:
    // Shorter than a turn of the batch queue, so that a job keeps its place if its worker dies.
    static constexpr int64_t kLeaseNs = 1500 * kMillisecond;
    static constexpr unsigned kSessionsMax = 1024;
    using Respond = std::function<void(Result<cluster::Assignment>)>;

    RemoteWorkers(Term& term, EvalBroker& broker, EvalRunner& runner, WorkPool& threads)
        : Duty(term), broker_(broker), runner_(runner), threads_(threads) {}
    void begin(const State& /*state*/) override {}
    void end() override;  // ends all leases and waiting calls

    void dequeue(const cluster::DequeueRequest& request, const Respond& respond);
    void renew(const cluster::RenewLeasesRequest& request);
    void submit(const cluster::SubmitPlanRequest& request, Respond respond);

 private:
    struct Session {
        std::string server_id;
        EvalBroker::Consumer consumer;
        Respond respond;  // the follower's open call; null while it computes a plan
        cluster::PlanOutcome outcome;
        int64_t lease_expiry = 0;
        std::condition_variable wake;
    };
    Status start(const std::shared_ptr<Session>& session);
    void serve(Session& session);
    cluster::PlanOutcome delegate(Session& session, cluster::Assignment assignment);

    EvalBroker& broker_;
    EvalRunner& runner_;
    WorkPool& threads_;
    std::atomic<bool> ended_ = false;
    std::mutex mutex_;  // guards the members below, and a session while it has a lease
    std::vector<Session*> sessions_;
    std::map<std::string, Session*> leases_;  // by lease ID
};

}  // namespace drover::server
