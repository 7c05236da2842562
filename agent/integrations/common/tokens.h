// SPDX-License-Identifier: Apache-2.0
// Holds the Vault and Consul tokens of all tasks on the node, and revokes them when a task ends. Revocation
// is retried across outages and agent restarts. TokenRenewer obtains and renews them. Thread-safe.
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
    // The token issuers, keyed by kind and cluster, such as "vault/default".
    using Issuers = std::map<std::string, std::shared_ptr<const TokenIssuer>>;

    Tokens(boost::asio::io_context& io, const std::string& state_dir, Issuers issuers);

    // Returns null if no such issuer is configured.
    std::shared_ptr<const TokenIssuer> issuer(const std::string& name) const;

    static constexpr const char* kVault = "vault";
    // Returns a stored token. An owner may have several, and `use` ("vault" or "consul", for example) selects
    // one.
    std::optional<client::Token> find(const Owner& owner, const std::string& use) const;
    // Stores a token. If it replaces a different one, the change is marked as pending until the task has been
    // notified (see TaskStore::pending(), with `use` as the key).
    void put(const Owner& owner, const std::string& use, client::Token token);
    // Calls `callback` on the strand whenever the token is replaced, until the returned handle is destroyed.
    std::shared_ptr<void> on_replaced(const Owner& owner, const std::string& use, const Strand& strand,
                                      std::function<void()> callback);
    SecretStore& secrets() { return store_; }

    // Starts a LeaseRenewer for the tokens and secrets of `owner` that are marked `unattended`, meaning that
    // no hook or template renews them.
    void renew_unattended(const Owner& owner);

    // A service's token is stored under a pseudo task name: this prefix and the service ID.
    static constexpr std::string_view kService = "service/";
    static bool is_service(const Owner& owner) { return owner.second.starts_with(kService); }

    void revoke(const Owner& owner, client::Token token);  // queues an unused token for revocation
    // Drops the task's secrets and queues its tokens for revocation.
    void end(const Owner& owner);
    void end_alloc(const std::string& alloc);  // calls end() for each of its tasks
    // Called at agent start. Calls end() for the tasks of allocations that no longer exist, and
    // renew_unattended() for all other tasks.
    void end_unknown(const std::function<bool(const std::string& alloc)>& is_known);
    // For a shutdown that discards the agent's state: tries to revoke all tokens within the timeout, then
    // deletes all records. Must not be called on an io_context thread.
    void end_all(int64_t timeout_ns);

 private:
    struct Revocation {
        Owner owner;
        client::Token token;
    };
    void schedule_revocations();
    void start_revocations();
    void next();
    void on_revoked(const Revocation& one, const Status& done);
    std::vector<Revocation> pending_revocations() const;

    const Strand strand_;
    const Issuers issuers_;
    SecretStore store_;
    std::map<Owner, std::shared_ptr<LeaseRenewer>> renewers_;  // accessed only on the strand

    mutable std::mutex mutex_;
    struct Listener {
        Strand strand;
        std::function<void()> callback;
    };
    std::multimap<std::pair<Owner, std::string>, std::weak_ptr<Listener>> listeners_;

    // State of the current revocation pass.
    std::vector<Revocation> left_;
    bool revoking_ = false, again_ = false, failed_ = false;
    RetryBackoff backoff_;
    boost::asio::steady_timer timer_;
    std::vector<std::shared_ptr<std::promise<void>>> waiting_;
};

// Returns a function that removes the allocation's secrets from a text; null if `tokens` is null.
std::function<std::string(std::string_view)> alloc_redactor(const std::shared_ptr<Tokens>& tokens,
                                                            const std::string& alloc_id);

}  // namespace drover::agent
