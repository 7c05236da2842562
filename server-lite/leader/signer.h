// SPDX-License-Identifier: Apache-2.0
// Manages the keys that sign workload identities. Each root key encrypts the private half of one signing key,
// so the two rotate together. The first signing key is created on demand. A retired key stays valid while any
// allocation may hold a token that it signed, because some programs read their token only at startup.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "jwt/keys.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/duty.h"
#include "server-lite/leader/key_rotator.h"

namespace drover::server {

class Signer final : public Duty {
 public:
    using Done = std::function<void(Result<jwt::SigningKey>)>;

    Signer(Term& term, Keyring& keyring, KeyRotator& keys) : Duty(term), keyring_(keyring), keys_(keys) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    // Yields the active signing key. Both this method and `then` run on the worker pool.
    void active(Done then);

 private:
    Result<jwt::SigningKey> load(const cmd::SigningKey& stored);
    void make(const std::string& root_key, std::function<void(Status)> done);
    // Creates signing keys ahead of their use, so that verifiers know them in time, and removes unused ones.
    void reconcile();

    Keyring& keyring_;
    KeyRotator& keys_;
    std::mutex mutex_;
    std::vector<Done> waiting_;                      // callers waiting for a key to be created
    std::map<std::string, jwt::SigningKey> loaded_;  // decrypted keys by ID
    uint64_t timer_ = 0;
};

}  // namespace drover::server
