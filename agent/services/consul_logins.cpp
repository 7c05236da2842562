// SPDX-License-Identifier: Apache-2.0
#include "agent/services/consul_logins.h"

#include "agent/integrations/consul/client.h"
#include "agent/services/resolved_service.h"
#include "base/strings.h"

namespace drover::agent {

ConsulLogins::ConsulLogins(Strand strand, const ConsulClient& consul, ServiceLogins logins,
                           std::function<void(const std::string&, Token)> changed)
    : strand_(std::move(strand)),
      logins_(std::move(logins)),
      issuer_(consul.issuer()),
      method_(logins_.tokens ? consul.service_method() : ""),
      changed_(std::move(changed)) {
    if (!logins_.tokens) return;
    for (const auto& [owner, secrets] : logins_.tokens->secrets().all()) {
        const auto token = logins_.tokens->find(owner, kUse);
        if (Tokens::is_service(owner) && (!token || token->issuer() == issuer_))
            all_[owner.second.substr(Tokens::kService.size())] = {.owner = owner, .renewer = nullptr};
    }
}

Tokens::Owner ConsulLogins::owner_of(const ResolvedService& resolved) {
    return {resolved.row.alloc_id(), std::string(Tokens::kService) + resolved.row.id()};
}

void ConsulLogins::begin(const ResolvedService& resolved) {
    const auto& id = resolved.row.id();
    if (method_.empty()) return;
    auto& login = all_[id];
    if (login.renewer) return;
    login.owner = owner_of(resolved);
    TokenRenewer::Options options{
        .tokens = logins_.tokens,
        .owner = login.owner,
        .use = kUse,
        .issuer = issuer_,
        .login = {.role = method_, .purpose = id},
        .prove = [prove = logins_.prove, alloc = resolved.row.alloc_id(), service = resolved.spec](
                     TokenRenewer::Identity done) { prove(alloc, service, std::move(done)); },
        .retry_rejected = true};
    TokenRenewer::Callbacks callbacks{
        .given =
            [this, id](const client::Token& token) {
                const auto found = all_.find(id);
                if (found == all_.end()) return;
                const auto before = std::exchange(found->second.last, token.secret());
                if (before != token.secret())
                    changed_(id, before.empty() ? Token::First : Token::Replacement);
            },
        .waits =
            [report = resolved.on_rejected](const std::string& reason) {
                if (report) report("cannot log in: " + reason);
            },
        .refused = [](const Error&) {}};
    login.last = token(id);
    login.renewer = std::make_shared<TokenRenewer>(strand_, std::move(options), std::move(callbacks));
    login.renewer->begin();
}

bool ConsulLogins::is_ready(const std::string& id) const {
    return method_.empty() || !token(id).empty();
}

std::string ConsulLogins::token(const std::string& id) const {
    const auto found = all_.find(id);
    if (found == all_.end()) return "";
    const auto token = logins_.tokens->find(found->second.owner, kUse);
    return token ? token->secret() : "";
}

void ConsulLogins::end_others(const std::function<bool(const std::string&)>& is_wanted) {
    for (auto at = all_.begin(); at != all_.end();) {
        const auto one = at++;
        if (is_wanted(one->first)) continue;
        if (one->second.renewer) one->second.renewer->cancel();
        logins_.tokens->end(one->second.owner);
        all_.erase(one);
    }
}

}  // namespace drover::agent
