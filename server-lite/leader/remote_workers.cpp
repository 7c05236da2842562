// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/remote_workers.h"

#include "base/log.h"
#include "model/feature_level.h"
#include "server-lite/replica/await_index.h"

namespace drover::server {
namespace {
constexpr int64_t kDequeueWaitNs = 20 * kSecond;  // below the RPC timeout
}

void RemoteWorkers::dequeue(const cluster::DequeueRequest& request, const Respond& respond) {
    // An older scheduler could ignore parts of a job, and a newer one could plan what this server cannot
    // validate.
    if (request.feature_level() != model::kFeatureLevel)
        return respond(make_error(Code::FailedPrecondition,
                                  "the worker has feature level {}, expected the leader's level {}",
                                  request.feature_level(), model::kFeatureLevel));
    const auto session = std::make_shared<Session>();
    session->server_id = request.server_id();
    session->consumer.types.assign(request.job_types().begin(), request.job_types().end());
    session->consumer.remote = true;
    session->respond = respond;
    if (auto started = start(session); !started) respond(std::move(started).error());
}

Status RemoteWorkers::start(const std::shared_ptr<Session>& session) {
    const std::lock_guard lock(mutex_);
    if (sessions_.size() >= kSessionsMax)
        return make_error(Code::ResourceExhausted, "the leader already serves {} workers", kSessionsMax);
    // A follower makes one Dequeue call at a time, so it has abandoned any that still waits.
    for (auto* other : sessions_)
        if (other->server_id == session->server_id) broker_.cancel(other->consumer);
    if (ended_ || !threads_.post([this, term = term_.shared_from_this(), session] { serve(*session); }))
        return no_leader_error();
    sessions_.push_back(session.get());
    return {};
}

void RemoteWorkers::serve(Session& session) {
    if (const auto delivery = broker_.dequeue(session.consumer, kDequeueWaitNs))
        runner_.run(*delivery, [&](cluster::Assignment next) { return delegate(session, std::move(next)); });
    {
        const std::lock_guard lock(mutex_);
        std::erase(sessions_, &session);
    }
    if (session.respond) session.respond(cluster::Assignment());
}

// Sends an assignment as the response to the follower's open call, and waits until the lease ends.
cluster::PlanOutcome RemoteWorkers::delegate(Session& session, cluster::Assignment assignment) {
    auto& runtime = replica_.runtime;
    assignment.set_lease_id(runtime.new_uuid());
    const auto respond = std::exchange(session.respond, nullptr);
    std::unique_lock lock(mutex_);
    session.lease_expiry = runtime.mono_now() + kLeaseNs;
    leases_[assignment.lease_id()] = &session;
    lock.unlock();
    respond(assignment);
    lock.lock();
    const auto done = [&] { return ended_ || session.respond; };
    while (!done() && runtime.mono_now() < session.lease_expiry)
        runtime.wait(session.wake, lock, done, session.lease_expiry - runtime.mono_now());
    leases_.erase(assignment.lease_id());
    lock.unlock();

    if (!done())
        log::warn("server.worker", "a follower's lease expired; requeuing its evaluation",
                  {{"server_id", session.server_id}, {"eval_id", assignment.eval_id()}});
    auto outcome = std::exchange(session.outcome, {});
    // A follower can apply an entry before the leader does. Never check its plan against an older state.
    const uint64_t index =
        std::max(outcome.plan().snapshot_index(), outcome.still_blocked().snapshot_index());
    if (!await_index(replica_, index, [this] { return ended_.load(); })) outcome.Clear();
    return outcome;
}

void RemoteWorkers::renew(const cluster::RenewLeasesRequest& request) {
    const std::lock_guard lock(mutex_);
    for (const auto& id : request.lease_ids())
        if (const auto lease = leases_.find(id); lease != leases_.end())
            lease->second->lease_expiry = replica_.runtime.mono_now() + kLeaseNs;
}

void RemoteWorkers::submit(const cluster::SubmitPlanRequest& request, Respond respond) {
    auto outcome = request.outcome();  // can be large, so it is copied outside the lock
    std::unique_lock lock(mutex_);
    const auto lease = leases_.extract(request.lease_id());
    if (!lease) {
        lock.unlock();
        return respond(make_error(Code::NotFound, "lease {:?} has ended", request.lease_id()));
    }
    auto& session = *lease.mapped();
    session.outcome = std::move(outcome);
    session.respond = std::move(respond);
    session.wake.notify_one();
}

void RemoteWorkers::end() {
    const std::lock_guard lock(mutex_);
    ended_ = true;
    for (auto* session : sessions_) {
        broker_.cancel(session->consumer);
        session->wake.notify_one();
    }
}

}  // namespace drover::server
