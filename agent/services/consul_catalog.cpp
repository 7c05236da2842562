// SPDX-License-Identifier: Apache-2.0
#include "agent/services/consul_catalog.h"

#include "agent/services/resolved_service.h"
#include "base/clock.h"
#include "base/log.h"
#include "model/json/json.h"

namespace drover::agent {
namespace {

constexpr const char* kConsul = "client.consul";
constexpr int64_t kSoonNs = 10 * kMillisecond;
constexpr int64_t kPaceNs = 5 * kSecond;
constexpr int64_t kPaceUnwellNs = kSecond;  // deployments and restarts wait for these checks
constexpr int64_t kRestFactor = 50;  // of the time that a look takes: with thousands of services it is work
constexpr int64_t kBeatNs = 10 * kSecond;
constexpr int64_t kAwayMinNs = kSecond;
constexpr int64_t kAwayMaxNs = 15 * kSecond;
constexpr size_t kRemovedMax = 10'000;  // that Consul has not heard of yet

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
          // Consul uses the one that a service was registered with as long as it has it.
          const auto service = wanted_.services.find(id);
          if (service == wanted_.services.end()) return;
          service->second.new_tags |= token == ConsulLogins::Token::Again;
          look_after(kSoonNs);
      }) {
    wanted_.owner = std::move(owner);
}

void ConsulCatalog::post(std::function<void(ConsulCatalog&)> job) {
    run_on(strand_, [weak = weak_from_this(), job = std::move(job)] {
        if (const auto self = weak.lock()) job(*self);
    });
}

// ---- what the node offers

void ConsulCatalog::put(std::shared_ptr<const ResolvedService> offer, Found found) {
    post([offer = std::move(offer), found = std::move(found)](ConsulCatalog& self) {
        auto service = consul_service(*offer, self.wanted_.owner);
        const auto& id = offer->row.id();
        const auto before = self.wanted_.services.find(id);
        if (before != self.wanted_.services.end())
            service.new_tags =
                before->second.new_tags ||
                !std::ranges::equal(before->second.registration.tags(), service.registration.tags());
        self.wanted_.services.insert_or_assign(id, std::move(service));
        self.found_.insert_or_assign(id, found);
        self.logins_.begin(*offer);
        self.look_after(kSoonNs);
    });
}

void ConsulCatalog::remove(const std::string& id) {
    post([id](ConsulCatalog& self) {
        self.wanted_.services.erase(id);
        self.found_.erase(id);
        self.awaited_.erase(id);
        self.refused_.erase(id);
        self.wanted_.removed.insert(id);
        // Consul may be away for long. What is this node's and not wanted goes in any case when it is back.
        if (self.holds_ == 0 && self.wanted_.removed.size() > kRemovedMax)
            std::erase_if(self.wanted_.removed,
                          [&](const auto& gone) { return !self.wanted_.services.contains(gone); });
        self.look_after(kSoonNs);
    });
}

void ConsulCatalog::when_registered(const std::string& id, Registered told) {
    post([id, told = std::move(told)](ConsulCatalog& self) {
        self.awaited_.emplace(id, told);
        self.look_after(kSoonNs);
    });
}

void ConsulCatalog::confirm(const std::string& id, std::function<void()> done) {
    post([id, done = std::move(done)](ConsulCatalog& self) {
        if (self.pause_ns_ != 0 || !self.wanted_.services.contains(id)) return done();
        self.awaited_.emplace(id, [done](const Result<std::string>&) { done(); });
        self.look_after(kSoonNs);
    });
}

void ConsulCatalog::tell_registered(const std::string& id, const Result<std::string>& token) {
    while (const auto waiting = awaited_.extract(id)) waiting.mapped()(token);
}

std::shared_ptr<void> ConsulCatalog::hold() {
    post([](ConsulCatalog& self) { ++self.holds_; });
    return {nullptr, [weak = weak_from_this()](void*) {
                if (const auto self = weak.lock())
                    self->post([](ConsulCatalog& catalog) {
                        if (--catalog.holds_ == 0 && !catalog.cleaned_) catalog.look_after(kSoonNs);
                    });
            }};
}

bool ConsulCatalog::settle(int64_t timeout_ns) {
    auto done = std::make_shared<std::promise<void>>();
    auto settled = done->get_future();
    post([done](ConsulCatalog& self) {
        self.waiting_.push_back(done);
        self.look_after(0);
    });
    return settled.wait_for(std::chrono::nanoseconds(timeout_ns)) == std::future_status::ready;
}

// ---- one look at Consul after the other

void ConsulCatalog::look_after(int64_t ns) {
    if (looking_) {
        again_ = true;
        return;
    }
    const int64_t at = mono_now() + std::max(ns, pause_ns_);
    if (look_at_ns_ != 0 && look_at_ns_ <= at) return;
    look_at_ns_ = at;
    timer_.expires_at(std::chrono::steady_clock::time_point(std::chrono::nanoseconds(at)));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->look();
    });
}

void ConsulCatalog::look() {
    look_at_ns_ = 0;
    looking_ = true;
    began_ns_ = mono_now();
    again_ = false;
    served_.swap(waiting_);
    state_ = {};
    get("/v1/agent/services", state_.services,
        [this] { get("/v1/agent/checks", state_.checks, [this] { compare(); }); });
}

void ConsulCatalog::get(const char* path, google::protobuf::Message& into, std::function<void()> next) {
    consul_->call(
        strand_, {.path = path},
        [weak = weak_from_this(), &into, next = std::move(next), path](const Result<http::Response>& answer) {
            const auto self = weak.lock();
            if (!self) return;
            auto read = answer ? model::json::decode(answer->body, into) : Status(answer.error());
            if (!read) return self->looked(std::move(read).error().context(path));
            next();
        });
}

void ConsulCatalog::compare() {
    const int64_t now = mono_now();
    took_ns_ = now - began_ns_;
    const Beat beat = now - beat_ns_ >= kBeatNs ? Beat::Yes : Beat::No;
    if (beat == Beat::Yes) beat_ns_ = now;
    wanted_.all = holds_ == 0;
    calls_ = consul_calls(wanted_, state_, beat);
    std::erase_if(calls_, [&](const ConsulCall& call) {
        return wanted_.services.contains(call.service) && !logins_.is_ready(call.service);
    });
    std::ranges::reverse(calls_);
    tell_results();
    removing_.swap(wanted_.removed);
    for (auto& [id, service] : wanted_.services) service.new_tags = false;
    tell_next();
}

void ConsulCatalog::tell_results() {
    unwell_ = false;
    for (auto& [id, service] : wanted_.services)
        for (size_t i = 0; i < service.checks.size(); ++i) {
            const auto& check = service.checks[i];
            if (check.told) continue;
            // What Consul has of a service that was removed and has come again is about its last life.
            const auto result =
                wanted_.removed.contains(id) ? std::nullopt : consul_result(check, state_, unix_now());
            unwell_ |= !result || result->status != CheckStatus::Passing;
            if (!result) continue;
            // A Consul that forgets the service shall not send others away until it has run the check again.
            service.registration.mutable_checks(static_cast<int>(i))
                ->set_status(std::string(check_status_text(result->status)));
            found_.at(id)(*result);
        }
}

void ConsulCatalog::tell_next() {
    if (calls_.empty()) return looked({});
    const auto& call = calls_.back();
    const auto token = logins_.token(call.service);
    // A service's token may have expired or been deleted, so the agent's is tried next.
    const bool falls_back = !token.empty() && deregisters_service(call);
    const auto done = [weak = weak_from_this()](const Result<http::Response>& answer) {
        if (const auto self = weak.lock()) self->told(answer);
    };
    consul_->call(strand_, {.method = "PUT", .path = call.path, .body = call.body, .token = token},
                  [weak = weak_from_this(), falls_back, done](const Result<http::Response>& answer) {
                      if (answer || !falls_back || !is_refusal(answer.error().code())) return done(answer);
                      if (const auto self = weak.lock())
                          self->consul_->call(self->strand_,
                                              {.method = "PUT", .path = self->calls_.back().path}, done);
                  });
}

void ConsulCatalog::told(const Result<http::Response>& answer) {
    if (!answer && !is_refusal(answer.error().code())) return looked(answer.error());
    const auto& id = calls_.back().service;
    const bool wanted = wanted_.services.contains(id);
    if (!answer && calls_.back().path == kConsulRegister) tell_registered(id, answer.error());
    const bool left_behind = !answer && !wanted && deregisters_service(calls_.back());
    if (left_behind) wanted_.removed.insert(id);
    if (answer)
        refused_.erase(id);
    else if ((wanted || left_behind) &&
             std::exchange(refused_[id], answer.error().message()) != answer.error().message())
        log::warn(kConsul, wanted ? "service not registered" : "service not deregistered; retrying",
                  {{"id", id}, {"error", answer.error().message()}});
    calls_.pop_back();
    tell_next();
}

void ConsulCatalog::looked(const Status& status) {
    looking_ = false;
    if (!status) {
        for (const auto& call : calls_)
            if (const auto service = wanted_.services.find(call.service); service != wanted_.services.end())
                service->second.new_tags = true;
        calls_.clear();
        wanted_.removed.merge(removing_);
        removing_.clear();
        waiting_.insert(waiting_.end(), served_.begin(), served_.end());
        served_.clear();
        if (pause_ns_ == 0 && is_refusal(status.error().code()))
            log::warn(kConsul, "Consul does not show its services; this node's are registered when it does",
                      {{"error", status.error().message()}});
        pause_ns_ = std::clamp(pause_ns_ * 2, kAwayMinNs, kAwayMaxNs);
        return look_after(pause_ns_);
    }
    pause_ns_ = 0;
    cleaned_ |= wanted_.all;
    // A service needs its token until it is deregistered.
    const auto is_tracked = [this](const std::string& id) {
        return wanted_.services.contains(id) || wanted_.removed.contains(id);
    };
    if (wanted_.all) logins_.end_others(is_tracked);
    std::erase_if(refused_, [&](const auto& entry) { return !is_tracked(entry.first); });
    removing_.clear();
    for (const auto& done : std::exchange(served_, {})) done->set_value();
    if (again_) return look_after(kSoonNs);
    for (const auto& [id, service] : wanted_.services)  // Consul has all now that have a token
        if (awaited_.contains(id) && logins_.is_ready(id)) tell_registered(id, logins_.token(id));
    if (!wanted_.services.empty() || !wanted_.removed.empty())
        look_after(unwell_ ? std::clamp(took_ns_ * kRestFactor, kPaceUnwellNs, kPaceNs) : kPaceNs);
}

}  // namespace drover::agent
