// SPDX-License-Identifier: Apache-2.0
#include "agent/services/registry.h"

#include <random>

#include "agent/services/resolved_service.h"
#include "base/clock.h"
#include "base/log.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kComponent = "client.services";
constexpr int64_t kBatchNs = 10 * kMillisecond;
// The maximum number of service changes in one incremental update. A full sync is always sent as one request.
constexpr int kPerRequestMax = 5000;

}  // namespace

Registry::Registry(boost::asio::io_context& io, Send send)
    : strand_(boost::asio::make_strand(io)), send_(std::move(send)), timer_(strand_) {}

void Registry::post(std::function<void(Registry&)> job) {
    run_on(strand_, [weak = weak_from_this(), job = std::move(job)] {
        if (const auto self = weak.lock()) job(*self);
    });
}

void Registry::put(std::shared_ptr<const ResolvedService> service, Found) {
    post([service = std::move(service)](Registry& self) {
        const auto& id = service->row.id();
        self.services_[id] = {service, &service->row};
        self.changed_.insert(id);
        self.flush_after(kBatchNs);
    });
}

void Registry::confirm(const std::string& id, std::function<void()> done) {
    post([id, done = std::move(done)](Registry& self) {
        if (!self.node_registered_ || self.backoff_.retries() > 0 || !self.services_.contains(id))
            return done();
        self.unconfirmed_[id] = done;
        self.changed_.insert(id);
        self.flush_after(kBatchNs);
    });
}

void Registry::remove(const std::string& id) {
    post([id](Registry& self) {
        self.services_.erase(id);
        self.changed_.insert(id);
        self.flush_after(kBatchNs);
    });
}

std::shared_ptr<void> Registry::hold() {
    post([](Registry& self) { ++self.holds_; });
    return {nullptr, [weak = weak_from_this()](void*) {
                if (const auto self = weak.lock())
                    self->post([](Registry& registry) {
                        if (--registry.holds_ == 0 && registry.all_) registry.flush_after(kBatchNs);
                    });
            }};
}

void Registry::renew() {
    post([](Registry& self) {
        self.node_registered_ = true;
        self.all_ = true;
        self.backoff_.reset();
        for (const auto& [id, service] : self.services_) self.changed_.insert(id);
        self.flush_after(kBatchNs);
    });
}

void Registry::flush_after(int64_t ns) {
    if (!node_registered_ || waiting_) return;
    waiting_ = true;
    timer_.expires_after(std::chrono::nanoseconds(ns));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->flush();
    });
}

void Registry::flush() {
    waiting_ = false;
    const bool all = all_ && holds_ == 0;
    if (!node_registered_ || (!all && changed_.empty())) return;
    cluster::NodeUpdateServicesRequest request;
    request.set_all(all);
    std::set<std::string> ids;
    if (all) {
        all_ = false;
        ids.swap(changed_);
        for (const auto& [id, service] : services_) *request.add_services() = *service;
    }
    while (!changed_.empty() && ids.size() < kPerRequestMax) {
        const auto id = changed_.extract(changed_.begin()).value();
        const auto found = services_.find(id);
        if (found != services_.end())
            *request.add_services() = *found->second;
        else
            request.add_removed(id);
        ids.insert(id);
    }
    waiting_ = true;
    send_(std::move(request), [weak = weak_from_this(), all,
                               ids = std::move(ids)](Result<cluster::NodeUpdateServicesResponse> result) {
        const auto self = weak.lock();
        if (!self) return;
        self->post(
            [all, ids, result = std::move(result)](Registry& registry) { registry.sent(all, ids, result); });
    });
}

void Registry::sent(bool all, std::set<std::string> ids, Result<cluster::NodeUpdateServicesResponse> result) {
    waiting_ = false;
    std::erase_if(unconfirmed_, [&](const auto& waiter) {
        // Keep waiting if the service has an unsent change, which will be part of the next request.
        if (result && changed_.contains(waiter.first)) return false;
        waiter.second();
        return true;
    });
    if (result) {
        backoff_.reset();
        for (const auto& [id, why] : result->not_taken())
            if (services_.contains(id))
                log::warn(kComponent, "service not registered", {{"id", id}, {"error", why}});
        if (!changed_.empty() || (all_ && holds_ == 0)) flush_after(kBatchNs);
        return;
    }
    log::debug(kComponent, "cannot register services", {{"error", result.error().message()}});
    all_ = all_ || all;
    changed_.merge(ids);
    flush_after(backoff_.next(std::random_device{}()));
}

}  // namespace drover::agent
