// SPDX-License-Identifier: Apache-2.0
// Tokens: those that the tasks of this node have from Vault and Consul. One for the agent; any thread. How a
// token lives is TokenLife's matter; here is where everybody finds it who asks in the task's name, and who
// gives it back in the end, however long Vault is away then, and whichever agent it takes.
#pragma once
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/integrations/common/request_policy.h"
#include "agent/integrations/common/secret_store.h"
#include "agent/integrations/common/token_issuer.h"

namespace drover::agent {

class LeaseRenewer;

class Tokens : public std::enable_shared_from_this<Tokens> {
 public:
    using Owner = SecretStore::Owner;
    using Issuers = std::map<std::string, std::shared_ptr<const TokenIssuer>>;  // "vault/default"

    // `state_dir`: the client's.
    Tokens(boost::asio::io_context& io, const std::string& state_dir, Issuers issuers);

    // Null: the configuration has none of that name.
    std::shared_ptr<const TokenIssuer> issuer(const std::string& name) const;

    static constexpr const char* kVault = "vault";
    // `use`: "vault", "consul", or a service.
    std::optional<client::Token> find(const Owner& owner, const std::string& use) const;
    // A token that replaces another one is recorded as a pending change under `use`.
    void put(const Owner& owner, const std::string& use, client::Token token);
    // `told` hears on the strand, while what is given here lives, that this one was replaced by another.
    std::shared_ptr<void> on_replaced(const Owner& owner, const std::string& use, const Strand& strand,
                                      std::function<void()> told);
    SecretStore& secrets() { return keep_; }

    // Starts renewing the tokens and secrets of `owner` that are marked as unattended.
    void renew_unattended(const Owner& owner);

    // Services have tokens of their own, as if they were tasks of this name and their id.
    static constexpr std::string_view kService = "service/";
    static bool is_service(const Owner& owner) { return owner.second.starts_with(kService); }

    void revoke(const Owner& owner, client::Token token);  // one that it does not need
    // The task needs none any more. They are given back now or as soon as somebody answers.
    void end(const Owner& owner);
    void end_alloc(const std::string& alloc);  // ends all its tasks
    // At agent start: ends the tasks of unknown allocations, and resumes the unattended renewals of the
    // others.
    void end_unknown(const std::function<bool(const std::string& alloc)>& is_known);
    // For an end after which nobody knows of them: waits until all is given back that can be, and forgets the
    // rest. Not on a thread of the io_context.
    void end_all(int64_t timeout_ns);

 private:
    struct Over {
        Owner owner;
        client::Token token;
    };
    void look_soon();
    void look();
    void next();
    void gave(const Over& one, const Status& done);
    std::vector<Over> all_over() const;

    const Strand strand_;
    const Issuers issuers_;
    SecretStore keep_;
    std::map<Owner, std::shared_ptr<LeaseRenewer>> renewers_;  // on the strand

    mutable std::mutex mutex_;
    struct Listener {
        Strand strand;
        std::function<void()> told;
    };
    std::multimap<std::pair<Owner, std::string>, std::weak_ptr<Listener>> listeners_;

    // Of the round that is under way.
    std::vector<Over> left_;
    bool looking_ = false, again_ = false, failed_ = false;
    RetryBackoff backoff_;
    boost::asio::steady_timer timer_;
    std::vector<std::shared_ptr<std::promise<void>>> waiting_;
};

// Returns a function that removes the allocation's secrets from a text; null if `tokens` is null.
std::function<std::string(std::string_view)> alloc_redactor(const std::shared_ptr<Tokens>& tokens,
                                                            const std::string& alloc_id);

}  // namespace drover::agent
