// SPDX-License-Identifier: Apache-2.0
// Renews the Vault credentials of one task that cannot be replaced: those of its secret blocks and `once`
// templates, and all of them after it has ended while its allocation runs on. Owned by Tokens, and runs on
// its strand.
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

    // Renews each unattended lease when it is due, until none is renewable.
    void run();

 private:
    using Key = std::optional<std::string>;  // of a held secret; none: the token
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
