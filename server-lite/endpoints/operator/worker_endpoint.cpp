// SPDX-License-Identifier: Apache-2.0
// The Workers service, for operators, and the Scheduling service, for the workers of followers.
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/remote_workers.h"
#include "server-lite/workers/worker_pool.h"

namespace drover::server {

void register_worker_endpoints(Endpoints& e, WorkerPool& pool, const DutyRef<RemoteWorkers>& remote) {
    e.tell<cluster::WorkersRequest, cluster::WorkerList>("Workers.List", [&pool] { return pool.list(); });
    e.tell<cluster::WorkersRequest, cluster::WorkerConfig>("Workers.GetConfig",
                                                           [&pool] { return pool.config(); });
    e.answer<cluster::SetWorkerConfigRequest, cluster::WorkerConfig>(
        "Workers.SetConfig", [&pool](auto request, auto done) {
            if (auto status = pool.configure(request->config()); !status)
                return done(std::move(status).error().context("Invalid request"));
            done(pool.config());
        });

    e.answer<cluster::DequeueRequest, cluster::Assignment>(
        "Scheduling.Dequeue", [remote](auto request, auto done) {
            const auto workers = remote();
            workers ? workers->dequeue(*request, done) : done(no_leader_error());
        });
    e.answer<cluster::SubmitPlanRequest, cluster::Assignment>(
        "Scheduling.Submit", [remote](auto request, auto done) {
            const auto workers = remote();
            workers ? workers->submit(*request, done) : done(no_leader_error());
        });
    e.answer<cluster::RenewLeasesRequest, cluster::Empty>("Scheduling.Renew",
                                                          [remote](auto request, auto done) {
                                                              const auto workers = remote();
                                                              if (!workers) return done(no_leader_error());
                                                              workers->renew(*request);
                                                              done(cluster::Empty());
                                                          });
}

}  // namespace drover::server
