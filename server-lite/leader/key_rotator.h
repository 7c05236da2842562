// SPDX-License-Identifier: Apache-2.0
// Manages root keys on the leader. Creates the first key on demand; rotates the active key when it expires,
// on request, or when a prepublished key is due; removes unused keys; and re-encrypts variables in batches
// after a full rotation. Progress is stored in the state, so a new leader resumes it.
#pragma once
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "server-lite/keyring/key_exchange.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class KeyRotator final : public Duty {
 public:
    using Done = std::function<void(Result<std::string> key_id)>;

    KeyRotator(Term& term, Keyring& keyring, KeyExchange* key_exchange)
        : Duty(term), keyring_(keyring), key_exchange_(key_exchange) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    // The following methods and their callbacks run on the worker pool.
    void active(Done then);  // yields the active key's ID, creating a key if needed
    struct Rotation {
        bool full = false;         // also re-encrypt existing variables, in the background
        int64_t publish_time = 0;  // when the key becomes active, in Unix ns; 0: now
        std::string request_id;    // deduplicates retries of a user's request
    };
    void rotate(const Rotation& rotation, Done done);
    void remove(const std::string& key_id, bool force, const std::string& request_id,
                std::function<void(Result<uint64_t> index)> done);

 private:
    bool is_only_server() const;
    void propose_new(const Rotation& rotation, const std::string& key_id, Done done);
    // Rotates, publishes and removes keys as needed. Runs periodically and whenever the keys change.
    void reconcile();
    // Keeps or deletes a pending key file after the proposal to add or remove the key has finished. `fate`
    // says what to do if the proposal was committed; if it was rejected, the opposite is done.
    void resolve_key_file(const std::string& key_id, const Result<uint64_t>& index, Keyring::Resolution fate,
                          std::function<void()> then);
    void publish(const State& state, const model::RootKeyMeta& key);
    void reencrypt(const std::string& old_key, const std::string& after);
    void finish(const std::string& old_key);

    Keyring& keyring_;
    KeyExchange* const key_exchange_;  // null if keys are not shared with other servers
    std::mutex mutex_;
    std::vector<Done> waiting_;  // callers waiting for the first key
    std::string reencrypting_;   // ID of the key whose variables are being re-encrypted
    uint64_t timer_ = 0;
};

}  // namespace drover::server
