// SPDX-License-Identifier: Apache-2.0
// Maintains one token of one task: logs in, renews the token as long as possible, then replaces it. During an
// outage a starting task waits and a running task keeps its token. Runs on the allocation's strand.
// Destruction does not revoke the token; Tokens::end() does.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/integrations/common/request_policy.h"
#include "agent/integrations/common/tokens.h"

namespace drover::agent {

class TokenRenewer : public std::enable_shared_from_this<TokenRenewer> {
 public:
    using Identity = std::function<void(Result<std::string>)>;
    struct Options {
        std::shared_ptr<Tokens> tokens;
        Tokens::Owner owner;
        std::string use;     // the token's key; see Tokens::find()
        std::string issuer;  // key in Tokens::Issuers
        // the login parameters; `prove` supplies their `identity` field
        TokenIssuer::Login login;
        std::function<void(Identity done)> prove;  // fetches a fresh workload identity; `done` is thread-safe
        bool may_expire = false;                   // if true, the token is neither renewed nor replaced
        bool retry_rejected = false;               // retry even if the first login is rejected
    };
    struct Callbacks {
        std::function<void(const client::Token&)> given;  // called for the first token and each replacement
        // Called while the first login is being retried, whenever the reason for the failure changes.
        std::function<void(const std::string& why)> waits;
        // Called if the first login fails permanently. Call begin() to try again.
        std::function<void(Error)> refused;
    };
    TokenRenewer(Strand strand, Options options, Callbacks callbacks);
    ~TokenRenewer() { way_back_->close(); }

    // Reuses the task's stored token if it has not expired, and logs in otherwise.
    void begin();
    // Use this instead of begin() for a task that is already running. It keeps the task's token until the
    // issuer rejects it, and retries failed logins indefinitely.
    void resume();
    void cancel();

 private:
    void log_in();
    void send_login(Result<std::string> identity);
    void renew();
    void renewed(Result<client::Token> token);
    void logged_in(Result<client::Token> token);
    void failed(const Error& why);
    void store(client::Token token);
    void wait_until(int64_t unix_ns, void (TokenRenewer::*then)());
    template <class T>
    std::function<void(Result<T>)> guarded(void (TokenRenewer::*then)(Result<T>));

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    const Options options_;
    const Callbacks callbacks_;
    boost::asio::steady_timer timer_;
    std::optional<client::Token> token_;
    uint64_t serial_ = 0;  // identifies the current request; older responses are dropped
    RetryBackoff backoff_;
    bool resumed_ = false;
    std::string last_error_;  // avoids reporting the same error twice
};

}  // namespace drover::agent
