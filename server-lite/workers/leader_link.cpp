// SPDX-License-Identifier: Apache-2.0
#include "server-lite/workers/leader_link.h"

#include "server-lite/leader/remote_workers.h"

namespace drover::server {

void LeaderLink::set_leader(const std::string& address) {
    std::unique_lock lock(mutex_);
    if (std::exchange(address_, address) == address) return;
    leader_ = address.empty() ? nullptr : replica_.connect(address);
    const auto calls = calls_;
    lock.unlock();
    for (const auto& open : calls) open->cancel();
}

void LeaderLink::stop() {
    std::unique_lock lock(mutex_);
    stopped_ = true;
    lock.unlock();
    set_leader("");
    lock.lock();
    no_calls_.wait(lock, [this] { return calls_.empty(); });
}

Result<cluster::Assignment> LeaderLink::dequeue(cluster::DequeueRequest request, const Cancel& cancel) {
    return call("Scheduling.Dequeue", std::make_shared<cluster::DequeueRequest>(std::move(request)), cancel);
}

Result<cluster::Assignment> LeaderLink::submit(const std::string& lease_id, cluster::PlanOutcome outcome) {
    auto request = std::make_shared<cluster::SubmitPlanRequest>();
    request->set_lease_id(lease_id);
    *request->mutable_outcome() = std::move(outcome);
    auto next = call("Scheduling.Submit", std::move(request), std::make_shared<ports::CancelToken>());
    const std::lock_guard lock(mutex_);
    leases_.erase(lease_id);
    return next;
}

void LeaderLink::send(std::string_view method, Request request, const Cancel& cancel,
                      ports::ClusterPort::Done done) {
    std::shared_ptr<ports::ClusterPort> leader;
    {
        const std::lock_guard lock(mutex_);
        if (!stopped_) leader = leader_;
        if (leader) calls_.push_back(cancel);
    }
    if (!leader) return done(no_leader_error());
    leader->call(
        ports::cluster_method(method), std::move(request),
        [this, cancel, done = std::move(done)](auto result) {
            done(std::move(result));
            // This must come last: once stop() is notified, this object may be destroyed.
            const std::lock_guard lock(mutex_);
            std::erase(calls_, cancel);
            if (calls_.empty()) no_calls_.notify_all();
        },
        cancel);
}

Result<cluster::Assignment> LeaderLink::call(std::string_view method, Request request, const Cancel& cancel) {
    std::optional<Result<std::unique_ptr<google::protobuf::Message>>> response;
    std::condition_variable responded;
    send(method, std::move(request), cancel, [&](auto result) {
        const std::lock_guard lock(mutex_);
        response = std::move(result);
        responded.notify_one();
    });
    std::unique_lock lock(mutex_);
    const auto done = [&] { return response.has_value(); };
    replica_.runtime.wait(responded, lock, done, Runtime::kNoLimit);
    DROVER_TRY(const auto message, std::move(*response));
    auto& assignment = static_cast<cluster::Assignment&>(*message);
    if (!assignment.lease_id().empty()) {
        leases_.insert(assignment.lease_id());
        if (!std::exchange(renewing_, true)) renew_later();
    }
    return std::move(assignment);
}

void LeaderLink::renew_later() {
    replica_.timers.schedule(replica_.runtime.mono_now() + RemoteWorkers::kLeaseNs / 5, [this] { renew(); });
}

void LeaderLink::renew() {
    auto request = std::make_shared<cluster::RenewLeasesRequest>();
    {
        const std::lock_guard lock(mutex_);
        renewing_ = !leases_.empty();
        if (!renewing_) return;
        for (const auto& id : leases_) request->add_lease_ids(id);
    }
    // A worker learns of a lost lease when it submits.
    send("Scheduling.Renew", std::move(request), std::make_shared<ports::CancelToken>(), [](auto) {});
    renew_later();
}

}  // namespace drover::server
