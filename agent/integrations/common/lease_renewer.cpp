// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/lease_renewer.h"

#include "agent/integrations/common/lease.h"

namespace drover::agent {

void LeaseRenewer::run() {
    const auto secrets = tokens_.secrets().of(owner_);
    if (!secrets.tokens().contains(Tokens::kVault)) return;
    const auto& token = secrets.tokens().at(Tokens::kVault);
    const auto issuer = tokens_.issuer(token.issuer());

    Key next;
    client::Lease lease;
    int64_t due = INT64_MAX;
    const auto consider = [&](const Key& key, const auto& credential) {
        if (!credential.unattended() || !credential.lease().renewable()) return;
        const int64_t at = std::max(renewal_time(credential.lease()), failed_[key].retry_at);
        if (at >= due) return;
        next = key;
        lease = credential.lease();
        due = at;
    };
    consider(std::nullopt, token);
    for (const auto& [key, secret] : secrets.held()) consider(key, secret);
    if (!issuer || due == INT64_MAX) return;

    if (const int64_t left = due - unix_now(); left > 0) {
        timer_.expires_after(std::chrono::nanoseconds(left));
        return timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
            if (const auto self = weak.lock(); self && !aborted) self->run();
        });
    }
    const auto done = [weak = weak_from_this(), next, lease](const Result<client::Lease>& result) {
        if (const auto self = weak.lock()) self->renewed(next, lease, result);
    };
    if (next) return issuer->renew_secret(strand_, token, secrets.held().at(*next), done);
    issuer->renew(strand_, token, [done](const Result<client::Token>& result) {
        if (!result) return done(result.error());
        done(result->lease());
    });
}

void LeaseRenewer::renewed(const Key& key, const client::Lease& before, const Result<client::Lease>& result) {
    if (!result && !is_revoked(result.error().code())) {
        auto& failed = failed_[key];
        failed.retry_at = unix_now() + failed.backoff.next(end_of(before) - unix_now());
        return run();
    }
    failed_.erase(key);
    const auto update = [&](auto& credentials, const std::string& name) {
        const auto found = credentials.find(name);
        if (found == credentials.end() || found->second.lease().since() != before.since())
            return;  // the lease was replaced during the renewal
        // If the lease is revoked or near its maximum TTL, store it as expired, so that the task's next start
        // requests a new credential.
        const bool usable = result && !is_near_max_ttl(*result, found->second.first_length());
        *found->second.mutable_lease() = usable ? *result : make_lease(before.since(), 1, false);
    };
    tokens_.secrets().change(owner_, [&](client::TaskSecrets& secrets) {
        if (key) return update(*secrets.mutable_held(), *key);
        update(*secrets.mutable_tokens(), Tokens::kVault);
    });
    run();
}

}  // namespace drover::agent
