// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/tokens.h"

#include <algorithm>

#include "agent/integrations/common/lease.h"
#include "agent/integrations/common/lease_renewer.h"
#include "agent/integrations/common/secret_versions.h"
#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {

Tokens::Tokens(boost::asio::io_context& io, const std::string& state_dir, Issuers issuers)
    : strand_(boost::asio::make_strand(io)),
      issuers_(std::move(issuers)),
      store_(state_dir, "tokens"),
      timer_(strand_) {}

std::shared_ptr<const TokenIssuer> Tokens::issuer(const std::string& name) const {
    const auto found = issuers_.find(name);
    return found == issuers_.end() ? nullptr : found->second;
}

std::optional<client::Token> Tokens::find(const Owner& owner, const std::string& use) const {
    const auto secrets = store_.of(owner);
    const auto found = secrets.tokens().find(use);
    return found == secrets.tokens().end() ? std::nullopt : std::optional(found->second);
}

void Tokens::put(const Owner& owner, const std::string& use, client::Token token) {
    bool replaced = false;
    store_.change(owner, [&](client::TaskSecrets& secrets) {
        auto& place = (*secrets.mutable_tokens())[use];
        replaced = !place.secret().empty() && place.secret() != token.secret();
        if (replaced) add_secret_version(secrets, "token/" + use, {place.secret()});
        place = std::move(token);
        if (!replaced) return;
        (*secrets.mutable_pending())[use] = unix_now();
        if (use != kVault) return;
        auto& held = *secrets.mutable_held();
        for (auto at = held.begin(); at != held.end();)
            at = ends_with_token(at->second) ? held.erase(at) : std::next(at);
    });
    if (!replaced) return;
    const std::lock_guard lock(mutex_);
    const auto [from, to] = listeners_.equal_range({owner, use});
    for (auto at = from; at != to; ++at)
        if (const auto listener = at->second.lock())
            run_on(listener->strand, [weak = at->second] {
                if (const auto still = weak.lock()) still->callback();
            });
}

std::shared_ptr<void> Tokens::on_replaced(const Owner& owner, const std::string& use, const Strand& strand,
                                          std::function<void()> callback) {
    auto listener = std::make_shared<Listener>(Listener{strand, std::move(callback)});
    const std::lock_guard lock(mutex_);
    std::erase_if(listeners_, [](const auto& entry) { return entry.second.expired(); });
    listeners_.emplace(std::pair(owner, use), listener);
    return listener;
}

void Tokens::renew_unattended(const Owner& owner) {
    run_on(strand_, [weak = weak_from_this(), owner] {
        const auto self = weak.lock();
        if (!self || self->store_.of(owner).tokens().empty()) return;
        auto& renewer = self->renewers_[owner];
        renewer = std::make_shared<LeaseRenewer>(self->strand_, *self, owner);
        renewer->run();
    });
}

// ---- revocation

void Tokens::revoke(const Owner& owner, client::Token token) {
    store_.change(owner, [&](client::TaskSecrets& secrets) { *secrets.add_over() = std::move(token); });
    schedule_revocations();
}

void Tokens::end(const Owner& owner) {
    if (store_.of(owner).alloc_id().empty()) return;
    store_.change(owner, [](client::TaskSecrets& secrets) {
        for (auto& [use, token] : *secrets.mutable_tokens()) *secrets.add_over() = std::move(token);
        secrets.clear_tokens();
        secrets.clear_held();
        secrets.clear_identities();
        secrets.clear_templates();
        secrets.clear_environment();
        secrets.clear_pending();
        secrets.clear_redacted();
    });
    run_on(strand_, [weak = weak_from_this(), owner] {
        if (const auto self = weak.lock()) self->renewers_.erase(owner);
    });
    schedule_revocations();
}

void Tokens::end_alloc(const std::string& alloc) {
    for (const auto& owner : store_.owners([&](const auto& secrets) { return secrets.alloc_id() == alloc; }))
        if (!is_service(owner)) end(owner);
}

void Tokens::end_unknown(const std::function<bool(const std::string&)>& is_known) {
    for (const auto& [owner, secrets] : store_.all()) {
        if (is_service(owner)) continue;
        if (is_known(owner.first))
            renew_unattended(owner);
        else
            end(owner);
    }
    schedule_revocations();
}

void Tokens::schedule_revocations() {
    run_on(strand_, [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->start_revocations();
    });
}

void Tokens::end_all(int64_t timeout_ns) {
    for (const auto& [owner, secrets] : store_.all()) end(owner);
    auto done = std::make_shared<std::promise<void>>();
    auto settled = done->get_future();
    run_on(strand_, [weak = weak_from_this(), done] {
        const auto self = weak.lock();
        if (!self) return;
        self->waiting_.push_back(done);
        self->start_revocations();
    });
    settled.wait_for(std::chrono::nanoseconds(timeout_ns));
    for (const auto& [owner, secrets] : store_.all()) store_.change(owner, [](auto& left) { left.Clear(); });
}

std::vector<Tokens::Revocation> Tokens::pending_revocations() const {
    std::vector<Revocation> all;
    for (const auto& owner : store_.owners([](const auto& secrets) { return !secrets.over().empty(); })) {
        const auto secrets = store_.of(owner);
        for (const auto& token : secrets.over()) all.push_back({owner, token});
    }
    return all;
}

void Tokens::start_revocations() {
    if (revoking_) {
        again_ = true;
        return;
    }
    revoking_ = true;
    again_ = failed_ = false;
    left_ = pending_revocations();
    next();
}

void Tokens::next() {
    if (!left_.empty()) {
        const auto one = std::move(left_.back());
        left_.pop_back();
        auto done = [weak = weak_from_this(), one](const Status& gone) {
            if (const auto self = weak.lock()) self->on_revoked(one, gone);
        };
        const auto from = issuer(one.token.issuer());
        if (from && (one.token.unattended() || !is_over(one.token.lease(), unix_now())))
            return from->revoke(strand_, one.token, std::move(done));
        return run_on(strand_, [done = std::move(done)] { done({}); });
    }
    revoking_ = false;
    if (again_) return start_revocations();
    for (const auto& done : std::exchange(waiting_, {})) done->set_value();
    if (!failed_) return backoff_.reset();
    timer_.expires_after(std::chrono::nanoseconds(backoff_.next()));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->start_revocations();
    });
}

void Tokens::on_revoked(const Revocation& one, const Status& done) {
    if (done) {
        store_.change(one.owner, [&](client::TaskSecrets& secrets) {
            auto& over = *secrets.mutable_over();
            over.erase(
                std::remove_if(over.begin(), over.end(),
                               [&](const auto& token) { return token.secret() == one.token.secret(); }),
                over.end());
        });
    } else {
        failed_ = true;
        log::debug(
            "client", "cannot revoke a task's token; retrying",
            {{"alloc_id", one.owner.first}, {"task", one.owner.second}, {"error", done.error().message()}});
    }
    next();
}

std::function<std::string(std::string_view)> alloc_redactor(const std::shared_ptr<Tokens>& tokens,
                                                            const std::string& alloc_id) {
    if (!tokens) return nullptr;
    return [redactor = tokens->secrets().redactor(), alloc_id](std::string_view text) {
        return redactor->redact(alloc_id, text);
    };
}

}  // namespace drover::agent
