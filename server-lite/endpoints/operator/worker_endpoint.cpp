// SPDX-License-Identifier: Apache-2.0
// The Workers service, for operators, and the Scheduling service, for the workers of followers.
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/remote_workers.h"
#include "server-lite/workers/worker_pool.h"

namespace drover::server {

void register_worker_endpoints(Endpoints& e, WorkerPool& pool, const DutyRef<RemoteWorkers>& remote) {
    e.handle<cluster::WorkersRequest, cluster::WorkerList>({"Workers.List", RunOn::Caller},
                                                           [&pool](auto, auto done) { done(pool.list()); });
    e.handle<cluster::WorkersRequest, cluster::WorkerConfig>(
        {"Workers.GetConfig", RunOn::Caller}, [&pool](auto, auto done) { done(pool.config()); });
    e.handle<cluster::SetWorkerConfigRequest, cluster::WorkerConfig>(
        "Workers.SetConfig", [&pool](auto request, auto done) {
            if (auto status = pool.configure(request->config()); !status)
                return done(std::move(status).error().context("Invalid request"));
            done(pool.config());
        });

    e.handle<cluster::DequeueRequest, cluster::Assignment>(
        "Scheduling.Dequeue", [remote](auto request, auto done) {
            const auto workers = remote();
            workers ? workers->dequeue(*request, done) : done(no_leader_error());
        });
    e.handle<cluster::SubmitPlanRequest, cluster::Assignment>(
        "Scheduling.Submit", [remote](auto request, auto done) {
            const auto workers = remote();
            workers ? workers->submit(*request, done) : done(no_leader_error());
        });
    e.handle<cluster::RenewLeasesRequest, cluster::Empty>("Scheduling.Renew",
                                                          [remote](auto request, auto done) {
                                                              const auto workers = remote();
                                                              if (!workers) return done(no_leader_error());
                                                              workers->renew(*request);
                                                              done(cluster::Empty());
                                                          });
}

}  // namespace drover::server
