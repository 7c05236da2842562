// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/token_renewer.h"

#include "agent/integrations/common/lease.h"
#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr int64_t kTimerMaxNs = 24 * kHour;  // recheck daily, in case the wall clock was changed

}  // namespace

TokenRenewer::TokenRenewer(Strand strand, Options options, Callbacks callbacks)
    : strand_(strand),
      way_back_(std::make_shared<WayBack>(strand)),
      options_(std::move(options)),
      callbacks_(std::move(callbacks)),
      timer_(strand) {}

void TokenRenewer::begin() {
    cancel();
    token_ = options_.tokens->find(options_.owner, options_.use);
    if (token_ && is_over(token_->lease(), unix_now())) token_.reset();
    if (!token_) return log_in();
    store(*token_);
    callbacks_.given(*token_);
}

void TokenRenewer::resume() {
    cancel();
    resumed_ = true;
    token_ = options_.tokens->find(options_.owner, options_.use);
    if (!token_) return log_in();
    store(*token_);
}

void TokenRenewer::cancel() {
    resumed_ = false;
    ++serial_;
    timer_.cancel();
    backoff_.reset();
    last_error_.clear();
}

// Returns a callback that runs `then` on the strand, unless a newer request has started. It is safe to call
// after the agent has shut down.
template <class T>
std::function<void(Result<T>)> TokenRenewer::guarded(void (TokenRenewer::*then)(Result<T>)) {
    return [weak = weak_from_this(), way = way_back_, serial = ++serial_, then](Result<T> value) {
        way->run([weak, serial, then, value = std::move(value)] {
            const auto self = weak.lock();
            if (self && self->serial_ == serial) (self.get()->*then)(value);
        });
    };
}

void TokenRenewer::log_in() {
    options_.prove(guarded(&TokenRenewer::send_login));
}

void TokenRenewer::send_login(Result<std::string> identity) {
    if (!identity) return failed(identity.error());
    const auto issuer = options_.tokens->issuer(options_.issuer);
    if (!issuer)
        return failed(
            make_error(Code::FailedPrecondition, "{} is not configured on this agent", options_.issuer));
    auto login = options_.login;
    login.identity = std::move(*identity);
    issuer->login(strand_, login,
                  [weak = weak_from_this(), serial = ++serial_, tokens = options_.tokens,
                   owner = options_.owner](Result<client::Token> token) {
                      const auto self = weak.lock();
                      if (self && self->serial_ == serial) return self->logged_in(std::move(token));
                      if (token) tokens->revoke(owner, std::move(*token));  // the login was cancelled
                  });
}

void TokenRenewer::renew() {
    const auto issuer = options_.tokens->issuer(options_.issuer);
    if (!issuer) return log_in();  // log_in() reports the missing issuer
    issuer->renew(strand_, *token_, guarded(&TokenRenewer::renewed));
}

void TokenRenewer::renewed(Result<client::Token> token) {
    if (token && !is_near_max_ttl(token->lease(), token->first_length())) return store(std::move(*token));
    // The token was revoked or has reached its maximum TTL.
    if (token || is_revoked(token.error().code())) return log_in();
    failed(token.error());
}

void TokenRenewer::logged_in(Result<client::Token> token) {
    if (!token) return failed(token.error());
    store(*token);
    callbacks_.given(*token_);
}

void TokenRenewer::store(client::Token token) {
    token.clear_unattended();
    options_.tokens->put(options_.owner, options_.use, token);
    token_ = std::move(token);
    backoff_.reset();
    last_error_.clear();
    if (options_.may_expire || token_->lease().length() == 0) return;
    wait_until(renewal_time(token_->lease()),
               token_->lease().renewable() ? &TokenRenewer::renew : &TokenRenewer::log_in);
}

void TokenRenewer::failed(const Error& why) {
    const bool runs = token_ || resumed_;
    if (!runs && !options_.retry_rejected && !is_transient(why.code())) return callbacks_.refused(why);
    if (std::exchange(last_error_, why.message()) != why.message()) {
        if (!runs) callbacks_.waits(why.message());
        log::warn("client", "cannot obtain or renew a task's token; retrying",
                  {{"alloc_id", options_.owner.first},
                   {"task", options_.owner.second},
                   {"of", options_.issuer},
                   {"error", why.message()}});
    }
    // Keep renewing even if the token seems to have expired. An earlier renewal may have succeeded although
    // its response was lost, so only the issuer knows whether the token is still valid.
    const bool renewable = token_ && token_->lease().renewable();
    const int64_t now = unix_now();
    wait_until(now + backoff_.next(token_ ? end_of(token_->lease()) - now : 0),
               renewable ? &TokenRenewer::renew : &TokenRenewer::log_in);
}

void TokenRenewer::wait_until(int64_t unix_ns, void (TokenRenewer::*then)()) {
    const int64_t left = unix_ns - unix_now();
    timer_.expires_after(std::chrono::nanoseconds(std::clamp<int64_t>(left, 0, kTimerMaxNs)));
    timer_.async_wait([weak = weak_from_this(), serial = ++serial_, unix_ns, left,
                       then](const boost::system::error_code& aborted) {
        const auto self = weak.lock();
        if (!self || aborted || self->serial_ != serial) return;
        // A clock that has gone back must not delay the renewal, since the issuer's has not.
        if (left > kTimerMaxNs)
            return self->wait_until(unix_now() + std::min(unix_ns - unix_now(), left - kTimerMaxNs), then);
        (self.get()->*then)();
    });
}

}  // namespace drover::agent
