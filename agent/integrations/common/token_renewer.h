// SPDX-License-Identifier: Apache-2.0
// TokenLife: one token of one task, from the login on: renewed as long as that is possible, then replaced by
// another. While its issuer is away the task waits for its first token; one that runs goes on with what it
// has. Lives on the strand of its allocation; its end is no end for the token (Tokens::end).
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
        std::string use;                           // in Tokens
        std::string issuer;                        // of Tokens
        TokenIssuer::Login login;                  // without the identity
        std::function<void(Identity done)> prove;  // a fresh one, on any thread
        bool may_expire = false;                   // then it is neither renewed nor replaced
        bool retry_rejected = false;               // who is refused asks again
    };
    struct Callbacks {
        std::function<void(const client::Token&)> given;  // the first one, and each that replaces one
        std::function<void(const std::string& why)>
            waits;                           // for the first one; again when the reason is another
        std::function<void(Error)> refused;  // the first one: nothing more happens until begin()
    };
    TokenRenewer(Strand strand, Options plan, Callbacks told);
    ~TokenRenewer() { way_back_->close(); }

    // With the token that the task has already, where it is still good.
    void begin();
    // For a task that is already running: keeps its token until the issuer rejects it, and never gives up.
    void resume();
    void cancel();

 private:
    void log_in();
    void ask(Result<std::string> identity);
    void renew();
    void renewed(Result<client::Token> token);
    void answered(Result<client::Token> token);
    void failed(const Error& why);
    void keep(client::Token token);
    void wait_until(int64_t unix_ns, void (TokenRenewer::*then)());
    template <class T>
    std::function<void(Result<T>)> back(void (TokenRenewer::*then)(Result<T>));

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    const Options plan_;
    const Callbacks told_;
    boost::asio::steady_timer timer_;
    std::optional<client::Token> token_;
    uint64_t serial_ = 0;  // answers to what was asked before are dropped
    RetryBackoff backoff_;
    bool resumed_ = false;
    std::string said_;  // why it waits
};

}  // namespace drover::agent
