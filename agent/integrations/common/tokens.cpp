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
      keep_(state_dir, "tokens"),
      timer_(strand_) {}

std::shared_ptr<const TokenIssuer> Tokens::issuer(const std::string& name) const {
    const auto found = issuers_.find(name);
    return found == issuers_.end() ? nullptr : found->second;
}

std::optional<client::Token> Tokens::find(const Owner& owner, const std::string& use) const {
    const auto secrets = keep_.of(owner);
    const auto found = secrets.tokens().find(use);
    return found == secrets.tokens().end() ? std::nullopt : std::optional(found->second);
}

void Tokens::put(const Owner& owner, const std::string& use, client::Token token) {
    bool replaced = false;
    keep_.change(owner, [&](client::TaskSecrets& secrets) {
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
                if (const auto still = weak.lock()) still->told();
            });
}

std::shared_ptr<void> Tokens::on_replaced(const Owner& owner, const std::string& use, const Strand& strand,
                                          std::function<void()> told) {
    auto listener = std::make_shared<Listener>(Listener{strand, std::move(told)});
    const std::lock_guard lock(mutex_);
    std::erase_if(listeners_, [](const auto& entry) { return entry.second.expired(); });
    listeners_.emplace(std::pair(owner, use), listener);
    return listener;
}

void Tokens::renew_unattended(const Owner& owner) {
    run_on(strand_, [weak = weak_from_this(), owner] {
        const auto self = weak.lock();
        if (!self || self->keep_.of(owner).tokens().empty()) return;
        auto& renewer = self->renewers_[owner];
        renewer = std::make_shared<LeaseRenewer>(self->strand_, *self, owner);
        renewer->run();
    });
}

// ---- the end

void Tokens::revoke(const Owner& owner, client::Token token) {
    keep_.change(owner, [&](client::TaskSecrets& secrets) { *secrets.add_over() = std::move(token); });
    look_soon();
}

void Tokens::end(const Owner& owner) {
    if (keep_.of(owner).alloc_id().empty()) return;
    keep_.change(owner, [](client::TaskSecrets& secrets) {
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
    look_soon();
}

void Tokens::end_alloc(const std::string& alloc) {
    for (const auto& owner : keep_.owners([&](const auto& secrets) { return secrets.alloc_id() == alloc; }))
        if (!is_service(owner)) end(owner);
}

void Tokens::end_unknown(const std::function<bool(const std::string&)>& is_known) {
    for (const auto& [owner, secrets] : keep_.all()) {
        if (is_service(owner)) continue;
        if (is_known(owner.first))
            renew_unattended(owner);
        else
            end(owner);
    }
    look_soon();
}

void Tokens::look_soon() {
    run_on(strand_, [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->look();
    });
}

void Tokens::end_all(int64_t timeout_ns) {
    for (const auto& [owner, secrets] : keep_.all()) end(owner);
    auto done = std::make_shared<std::promise<void>>();
    auto settled = done->get_future();
    run_on(strand_, [weak = weak_from_this(), done] {
        const auto self = weak.lock();
        if (!self) return;
        self->waiting_.push_back(done);
        self->look();
    });
    settled.wait_for(std::chrono::nanoseconds(timeout_ns));
    for (const auto& [owner, secrets] : keep_.all()) keep_.change(owner, [](auto& left) { left.Clear(); });
}

std::vector<Tokens::Over> Tokens::all_over() const {
    std::vector<Over> all;
    for (const auto& owner : keep_.owners([](const auto& secrets) { return !secrets.over().empty(); })) {
        const auto secrets = keep_.of(owner);
        for (const auto& token : secrets.over()) all.push_back({owner, token});
    }
    return all;
}

void Tokens::look() {
    if (looking_) {
        again_ = true;
        return;
    }
    looking_ = true;
    again_ = failed_ = false;
    left_ = all_over();
    next();
}

void Tokens::next() {
    if (!left_.empty()) {
        const auto one = std::move(left_.back());
        left_.pop_back();
        auto done = [weak = weak_from_this(), one](const Status& gone) {
            if (const auto self = weak.lock()) self->gave(one, gone);
        };
        const auto from = issuer(one.token.issuer());
        if (from && (one.token.unattended() || !is_over(one.token.lease(), unix_now())))
            return from->revoke(strand_, one.token, std::move(done));
        return run_on(strand_, [done = std::move(done)] { done({}); });
    }
    looking_ = false;
    if (again_) return look();
    for (const auto& done : std::exchange(waiting_, {})) done->set_value();
    if (!failed_) return backoff_.reset();
    timer_.expires_after(std::chrono::nanoseconds(backoff_.next()));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->look();
    });
}

void Tokens::gave(const Over& one, const Status& done) {
    if (done) {
        keep_.change(one.owner, [&](client::TaskSecrets& secrets) {
            auto& over = *secrets.mutable_over();
            over.erase(
                std::remove_if(over.begin(), over.end(),
                               [&](const auto& token) { return token.secret() == one.token.secret(); }),
                over.end());
        });
    } else {
        failed_ = true;
        log::debug(
            "client", "a token that a task had is not given back yet",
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
