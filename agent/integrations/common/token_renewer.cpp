// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/token_renewer.h"

#include "agent/integrations/common/lease.h"
#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr int64_t kTimerMaxNs = 24 * kHour;  // the clock may be set meanwhile

}  // namespace

TokenRenewer::TokenRenewer(Strand strand, Options plan, Callbacks told)
    : strand_(strand),
      way_back_(std::make_shared<WayBack>(strand)),
      plan_(std::move(plan)),
      told_(std::move(told)),
      timer_(strand) {}

void TokenRenewer::begin() {
    cancel();
    token_ = plan_.tokens->find(plan_.owner, plan_.use);
    if (token_ && is_over(token_->lease(), unix_now())) token_.reset();
    if (!token_) return log_in();
    keep(*token_);
    told_.given(*token_);
}

void TokenRenewer::resume() {
    cancel();
    resumed_ = true;
    token_ = plan_.tokens->find(plan_.owner, plan_.use);
    if (!token_) return log_in();
    keep(*token_);
}

void TokenRenewer::cancel() {
    resumed_ = false;
    ++serial_;
    timer_.cancel();
    backoff_.reset();
    said_.clear();
}

// On the strand, unless something else was begun since. Servers may answer when the agent is gone.
template <class T>
std::function<void(Result<T>)> TokenRenewer::back(void (TokenRenewer::*then)(Result<T>)) {
    return [weak = weak_from_this(), way = way_back_, serial = ++serial_, then](Result<T> value) {
        way->run([weak, serial, then, value = std::move(value)] {
            const auto self = weak.lock();
            if (self && self->serial_ == serial) (self.get()->*then)(value);
        });
    };
}

void TokenRenewer::log_in() {
    plan_.prove(back(&TokenRenewer::ask));
}

void TokenRenewer::ask(Result<std::string> identity) {
    if (!identity) return failed(identity.error());
    const auto issuer = plan_.tokens->issuer(plan_.issuer);
    if (!issuer)
        return failed(make_error(Code::FailedPrecondition, "the configuration of this agent names no {}",
                                 plan_.issuer));
    auto login = plan_.login;
    login.identity = std::move(*identity);
    issuer->login(strand_, login,
                  [weak = weak_from_this(), serial = ++serial_, tokens = plan_.tokens,
                   owner = plan_.owner](Result<client::Token> token) {
                      const auto self = weak.lock();
                      if (self && self->serial_ == serial) return self->answered(std::move(token));
                      if (token) tokens->revoke(owner, std::move(*token));  // nobody waits for it any more
                  });
}

void TokenRenewer::renew() {
    const auto issuer = plan_.tokens->issuer(plan_.issuer);
    if (!issuer) return log_in();  // which says so
    issuer->renew(strand_, *token_, back(&TokenRenewer::renewed));
}

void TokenRenewer::renewed(Result<client::Token> token) {
    if (token && !is_worn_out(token->lease(), token->first_length())) return keep(std::move(*token));
    // It may have been revoked, or has had all the time that it gets.
    if (token || is_revoked(token.error().code())) return log_in();
    failed(token.error());
}

void TokenRenewer::answered(Result<client::Token> token) {
    if (!token) return failed(token.error());
    keep(*token);
    told_.given(*token_);
}

void TokenRenewer::keep(client::Token token) {
    token.clear_unattended();
    plan_.tokens->put(plan_.owner, plan_.use, token);
    token_ = std::move(token);
    backoff_.reset();
    said_.clear();
    if (plan_.may_expire || token_->lease().length() == 0) return;
    wait_until(renewal_time(token_->lease()),
               token_->lease().renewable() ? &TokenRenewer::renew : &TokenRenewer::log_in);
}

void TokenRenewer::failed(const Error& why) {
    const bool runs = token_ || resumed_;
    if (!runs && !plan_.retry_rejected && !is_transient(why.code())) return told_.refused(why);
    if (std::exchange(said_, why.message()) != why.message()) {
        if (!runs) told_.waits(why.message());
        log::warn("client", "no token for a task yet; trying again",
                  {{"alloc_id", plan_.owner.first},
                   {"task", plan_.owner.second},
                   {"of", plan_.issuer},
                   {"error", why.message()}});
    }
    // The issuer decides whether a token has expired: the response to a renewal may have been lost.
    const bool renewable = token_ && token_->lease().renewable();
    const int64_t now = unix_now();
    wait_until(now + backoff_.next(token_ ? end_of(token_->lease()) - now : 0),
               renewable ? &TokenRenewer::renew : &TokenRenewer::log_in);
}

void TokenRenewer::wait_until(int64_t unix_ns, void (TokenRenewer::*then)()) {
    const int64_t left = unix_ns - unix_now();
    timer_.expires_after(std::chrono::nanoseconds(std::clamp<int64_t>(left, 0, kTimerMaxNs)));
    timer_.async_wait([weak = weak_from_this(), serial = ++serial_, unix_ns,
                       then](const boost::system::error_code& aborted) {
        const auto self = weak.lock();
        if (!self || aborted || self->serial_ != serial) return;
        if (unix_ns > unix_now() + kMillisecond) return self->wait_until(unix_ns, then);
        (self.get()->*then)();
    });
}

}  // namespace drover::agent
