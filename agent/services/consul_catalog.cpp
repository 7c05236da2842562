// SPDX-License-Identifier: Apache-2.0
#include "agent/services/consul_catalog.h"

#include "agent/services/resolved_service.h"
#include "base/clock.h"
#include "base/log.h"
#include "model/json/json.h"

namespace drover::agent {
namespace {

constexpr const char* kConsul = "client.consul";
constexpr int64_t kDebounceNs = 10 * kMillisecond;
constexpr int64_t kSyncIntervalNs = 5 * kSecond;
// Shorter sync interval while a check is not passing, since deployments and restarts wait for the result.
constexpr int64_t kUnhealthyIntervalNs = kSecond;
// To bound CPU use, kUnhealthyIntervalNs is extended to this multiple of the time that it took to read
// Consul's state, up to kSyncIntervalNs.
constexpr int64_t kIdleFactor = 50;
constexpr int64_t kTtlRefreshNs = 10 * kSecond;
constexpr size_t kRemovedMax = 10'000;  // limit on the number of pending deregistrations

bool deregisters_service(const ConsulCall& call) {
    return call.path.starts_with("/v1/agent/service/deregister/");
}

}  // namespace

ConsulCatalog::ConsulCatalog(boost::asio::io_context& io, std::shared_ptr<const ConsulClient> consul,
                             std::string owner, ServiceLogins logins)
    : strand_(boost::asio::make_strand(io)),
      consul_(std::move(consul)),
      timer_(strand_),
      logins_(strand_, *consul_, std::move(logins), [this](const std::string& id, ConsulLogins::Token token) {
          // Consul keeps using the token from the registration, so a new token needs a new registration.
          const auto service = wanted_.services.find(id);
          if (service == wanted_.services.end()) return;
          service->second.needs_registration |= token == ConsulLogins::Token::Replacement;
          sync_after(kDebounceNs);
      }) {
    wanted_.owner = std::move(owner);
}

void ConsulCatalog::post(std::function<void(ConsulCatalog&)> job) {
    run_on(strand_, [weak = weak_from_this(), job = std::move(job)] {
        if (const auto self = weak.lock()) job(*self);
    });
}

// ---- desired state

void ConsulCatalog::put(std::shared_ptr<const ResolvedService> resolved, Found found) {
    post([resolved = std::move(resolved), found = std::move(found)](ConsulCatalog& self) {
        auto service = consul_service(*resolved, self.wanted_.owner);
        const auto& id = resolved->row.id();
        const auto before = self.wanted_.services.find(id);
        if (before != self.wanted_.services.end())
            service.needs_registration =
                before->second.needs_registration ||
                before->second.registration.kind() != service.registration.kind() ||
                !std::ranges::equal(before->second.registration.tags(), service.registration.tags());
        self.wanted_.services.insert_or_assign(id, std::move(service));
        self.found_.insert_or_assign(id, found);
        if (resolved->on_rejected) self.on_rejected_.insert_or_assign(id, resolved->on_rejected);
        self.logins_.begin(*resolved);
        self.sync_after(kDebounceNs);
    });
}

void ConsulCatalog::remove(const std::string& id) {
    post([id](ConsulCatalog& self) {
        self.wanted_.services.erase(id);
        self.found_.erase(id);
        self.on_rejected_.erase(id);
        self.awaited_.erase(id);
        self.refused_.erase(id);
        self.wanted_.removed.insert(id);
        // Keep the set of pending deregistrations bounded during a long outage. Dropping entries is safe,
        // because the next sync deregisters all of this node's unwanted services.
        if (self.holds_ == 0 && self.wanted_.removed.size() > kRemovedMax)
            std::erase_if(self.wanted_.removed,
                          [&](const auto& gone) { return !self.wanted_.services.contains(gone); });
        self.sync_after(kDebounceNs);
    });
}

void ConsulCatalog::when_registered(const std::string& id, Registered callback) {
    post([id, callback = std::move(callback)](ConsulCatalog& self) {
        self.awaited_.emplace(id, callback);
        self.sync_after(kDebounceNs);
    });
}

void ConsulCatalog::confirm(const std::string& id, std::function<void()> done) {
    post([id, done = std::move(done)](ConsulCatalog& self) {
        if (self.retry_delay_ns_ != 0 || !self.wanted_.services.contains(id)) return done();
        self.awaited_.emplace(id, [done](const Result<std::string>&) { done(); });
        self.sync_after(kDebounceNs);
    });
}

void ConsulCatalog::notify_registered(const std::string& id, const Result<std::string>& token) {
    while (const auto waiting = awaited_.extract(id)) waiting.mapped()(token);
}

std::shared_ptr<void> ConsulCatalog::hold() {
    post([](ConsulCatalog& self) { ++self.holds_; });
    return {nullptr, [weak = weak_from_this()](void*) {
                if (const auto self = weak.lock())
                    self->post([](ConsulCatalog& catalog) {
                        if (--catalog.holds_ == 0 && !catalog.cleaned_) catalog.sync_after(kDebounceNs);
                    });
            }};
}

bool ConsulCatalog::settle(int64_t timeout_ns) {
    auto done = std::make_shared<std::promise<void>>();
    auto settled = done->get_future();
    post([done](ConsulCatalog& self) {
        self.waiting_.push_back(done);
        self.sync_after(0);
    });
    return settled.wait_for(std::chrono::nanoseconds(timeout_ns)) == std::future_status::ready;
}

// ---- the sync loop

void ConsulCatalog::sync_after(int64_t ns) {
    if (syncing_) {
        again_ = true;
        return;
    }
    const int64_t at = mono_now() + std::max(ns, retry_delay_ns_);
    if (sync_at_ns_ != 0 && sync_at_ns_ <= at) return;
    sync_at_ns_ = at;
    timer_.expires_at(std::chrono::steady_clock::time_point(std::chrono::nanoseconds(at)));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->sync();
    });
}

void ConsulCatalog::sync() {
    sync_at_ns_ = 0;
    syncing_ = true;
    began_ns_ = mono_now();
    again_ = false;
    served_.swap(waiting_);
    state_ = {};
    get("/v1/agent/services", state_.services,
        [this] { get("/v1/agent/checks", state_.checks, [this] { compare(); }); });
}

void ConsulCatalog::get(const char* path, google::protobuf::Message& into, std::function<void()> next) {
    consul_->call(strand_, {.path = path},
                  [weak = weak_from_this(), &into, next = std::move(next),
                   path](const Result<http::Response>& response) {
                      const auto self = weak.lock();
                      if (!self) return;
                      auto read =
                          response ? model::json::decode(response->body, into) : Status(response.error());
                      if (!read) return self->sync_finished(std::move(read).error().context(path));
                      next();
                  });
}

void ConsulCatalog::compare() {
    const int64_t now = mono_now();
    took_ns_ = now - began_ns_;
    const TtlRefresh refresh = now - ttl_refreshed_ns_ >= kTtlRefreshNs ? TtlRefresh::Yes : TtlRefresh::No;
    if (refresh == TtlRefresh::Yes) ttl_refreshed_ns_ = now;
    wanted_.all = holds_ == 0;
    calls_ = consul_calls(wanted_, state_, refresh);
    std::erase_if(calls_, [&](const ConsulCall& call) {
        return wanted_.services.contains(call.service) && !logins_.is_ready(call.service);
    });
    std::ranges::reverse(calls_);
    report_results();
    removing_.swap(wanted_.removed);
    for (auto& [id, service] : wanted_.services) service.needs_registration = false;
    send_next();
}

void ConsulCatalog::report_results() {
    unhealthy_ = false;
    for (auto& [id, service] : wanted_.services)
        for (size_t i = 0; i < service.checks.size(); ++i) {
            const auto& check = service.checks[i];
            if (check.is_ttl) continue;
            // Ignore Consul's result if the service was removed and added again, because that result belongs
            // to the service's previous instance.
            const auto result =
                wanted_.removed.contains(id) ? std::nullopt : consul_result(check, state_, unix_now());
            unhealthy_ |= !result || result->status != CheckStatus::Passing;
            if (!result) continue;
            // Save the status in the registration. If Consul loses its state, the service is registered again
            // with this status and keeps receiving traffic.
            service.registration.mutable_checks(static_cast<int>(i))
                ->set_status(std::string(check_status_text(result->status)));
            found_.at(id)(*result);
        }
}

void ConsulCatalog::send_next() {
    if (calls_.empty()) return sync_finished({});
    const auto& call = calls_.back();
    const auto token = logins_.token(call.service);
    // If Consul rejects a deregistration, retry with the agent's token: the service's own token may have
    // expired or been deleted.
    const bool falls_back = !token.empty() && deregisters_service(call);
    const auto done = [weak = weak_from_this()](const Result<http::Response>& response) {
        if (const auto self = weak.lock()) self->on_response(response);
    };
    consul_->call(strand_, {.method = "PUT", .path = call.path, .body = call.body, .token = token},
                  [weak = weak_from_this(), falls_back, done](const Result<http::Response>& response) {
                      if (response || !falls_back || !is_rejection(response.error().code()))
                          return done(response);
                      if (const auto self = weak.lock())
                          self->consul_->call(self->strand_,
                                              {.method = "PUT", .path = self->calls_.back().path}, done);
                  });
}

void ConsulCatalog::on_response(const Result<http::Response>& response) {
    if (!response && !is_rejection(response.error().code())) return sync_finished(response.error());
    const auto& id = calls_.back().service;
    const bool wanted = wanted_.services.contains(id);
    if (!response && calls_.back().path == kConsulRegister) notify_registered(id, response.error());
    const bool left_behind = !response && !wanted && deregisters_service(calls_.back());
    if (left_behind) wanted_.removed.insert(id);
    if (response) {
        refused_.erase(id);
    } else if ((wanted || left_behind) &&
               std::exchange(refused_[id], response.error().message()) != response.error().message()) {
        log::warn(kConsul, wanted ? "service not registered" : "service not deregistered; retrying",
                  {{"id", id}, {"error", response.error().message()}});
        if (on_rejected_.contains(id)) on_rejected_.at(id)(response.error().message());
    }
    calls_.pop_back();
    send_next();
}

void ConsulCatalog::sync_finished(const Status& status) {
    syncing_ = false;
    if (!status) {
        for (const auto& call : calls_)
            if (const auto service = wanted_.services.find(call.service); service != wanted_.services.end())
                service->second.needs_registration = true;
        calls_.clear();
        wanted_.removed.merge(removing_);
        removing_.clear();
        waiting_.insert(waiting_.end(), served_.begin(), served_.end());
        served_.clear();
        if (retry_delay_ns_ == 0 && is_rejection(status.error().code()))
            log::warn(kConsul, "cannot list Consul's services; registration is delayed",
                      {{"error", status.error().message()}});
        if (is_rejection(status.error().code()))
            for (const auto& [id, report] : on_rejected_)
                if (const auto& reason = status.error().message();
                    std::exchange(refused_[id], reason) != reason)
                    report(reason);
        retry_delay_ns_ = backoff_.next();
        return sync_after(retry_delay_ns_);
    }
    retry_delay_ns_ = 0;
    backoff_.reset();
    cleaned_ |= wanted_.all;
    // Revoke a service's token only after it has been deregistered, because deregistration needs the token.
    const auto is_tracked = [this](const std::string& id) {
        return wanted_.services.contains(id) || wanted_.removed.contains(id);
    };
    if (wanted_.all) logins_.end_others(is_tracked);
    std::erase_if(refused_, [&](const auto& entry) { return !is_tracked(entry.first); });
    removing_.clear();
    for (const auto& done : std::exchange(served_, {})) done->set_value();
    if (again_) return sync_after(kDebounceNs);
    for (const auto& [id, service] : wanted_.services)  // all services with a token are now registered
        if (awaited_.contains(id) && logins_.is_ready(id)) notify_registered(id, logins_.token(id));
    if (!wanted_.services.empty() || !wanted_.removed.empty())
        sync_after(unhealthy_ ? std::clamp(took_ns_ * kIdleFactor, kUnhealthyIntervalNs, kSyncIntervalNs)
                              : kSyncIntervalNs);
}

}  // namespace drover::agent
