// SPDX-License-Identifier: Apache-2.0
// Signer: the keys that sign identities of workloads. Each root key has one, whose private half it seals, so
// that a rotation changes both; the first is made when somebody asks for it. A key that signs no more is
// believed as long as an allocation lives that may have something signed by it: some programs read their
// token once, at their start.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "jwt/keys.h"
#include "server-lite/leader/duty.h"
#include "server-lite/state/state.h"

namespace drover::server {

// The associated data with which root key `id` encrypts its signing key.
std::string signing_key_aad(const std::string& id);

class Signer final : public Duty {
 public:
    using Done = std::function<void(Result<jwt::SigningKey>)>;

    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    // The key to sign with. Called on the pool, and so is `then`.
    void active(Done then);

 private:
    Result<jwt::SigningKey> open(const cmd::SigningKey& stored);
    void make(const std::string& root_key, std::function<void(Status)> done);
    // Is a key to be made in advance, so that others know it when it begins to sign? Is one to be forgotten?
    void look();

    std::mutex mutex_;
    std::vector<Done> waiting_;                    // for a key that is being made
    std::map<std::string, jwt::SigningKey> open_;  // by id: unsealed
    uint64_t timer_ = 0;
};

}  // namespace drover::server
