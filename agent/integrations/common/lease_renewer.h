// SPDX-License-Identifier: Apache-2.0
// Renews those Vault credentials of a task that cannot be replaced by new ones, and are marked `unattended`.
// These are the secrets of `secret` blocks and `once` templates, and all credentials of a task that has ended
// while its allocation is still running. Owned by Tokens, and runs on its strand.
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/integrations/common/tokens.h"

namespace drover::agent {

class LeaseRenewer : public std::enable_shared_from_this<LeaseRenewer> {
 public:
    LeaseRenewer(const Strand& strand, Tokens& tokens, Tokens::Owner owner)
        : strand_(strand), tokens_(tokens), owner_(std::move(owner)), timer_(strand) {}

    // Renews each lease marked `unattended` when it is due, until none is renewable.
    void run();

 private:
    using Key = std::optional<std::string>;  // a stored secret's key, or nullopt for the token
    struct Failed {
        RetryBackoff backoff;
        int64_t retry_at = 0;  // unix ns
    };
    void renewed(const Key& key, const client::Lease& before, const Result<client::Lease>& result);

    const Strand strand_;
    Tokens& tokens_;
    const Tokens::Owner owner_;
    boost::asio::steady_timer timer_;
    std::map<Key, Failed> failed_;
};

}  // namespace drover::agent
