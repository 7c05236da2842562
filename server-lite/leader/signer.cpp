// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/signer.h"

#include "base/log.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/auth/node_tokens.h"

namespace drover::server {

void Signer::begin(const State& /*state*/) {
    term_.post([this] { reconcile(); });
}

void Signer::changed(const Effects& effects) {
    if (effects.root_keys) term_.post([this] { reconcile(); });
}

void Signer::active(Done then) {
    // Vault and others would reject a token with wrong times. This error makes the caller try again.
    if (term_.clock_in_doubt()) return then(no_leader_error());
    keys_.active([this, self = term_.shared_from_this(),
                  then = std::move(then)](const Result<std::string>& root_key) mutable {
        if (!root_key) return then(root_key.error());
        if (const auto stored = replica_.store.snapshot()->signing_keys.get(*root_key))
            return then(load(*stored));
        {
            const std::lock_guard lock(mutex_);
            waiting_.push_back(std::move(then));
            if (waiting_.size() > 1) return;
        }
        make(*root_key, [this](const Status& made) {
            std::vector<Done> waiting;
            {
                const std::lock_guard lock(mutex_);
                waiting.swap(waiting_);
            }
            for (auto& each : waiting) made ? active(std::move(each)) : each(made.error());
        });
    });
}

Result<jwt::SigningKey> Signer::load(const cmd::SigningKey& stored) {
    const std::lock_guard lock(mutex_);
    if (const auto known = loaded_.find(stored.key_id()); known != loaded_.end()) return known->second;
    const auto& id = stored.key_id();
    DROVER_TRY(auto secret, keyring_.decrypt(id, stored.secret(), SigningKeys::aad(id)));
    auto key = jwt::SigningKey::read(secret);
    crypto::wipe(secret);
    if (key) loaded_.emplace(id, *key);
    return key;
}

void Signer::make(const std::string& root_key, std::function<void(Status)> done) {
    const auto key = jwt::SigningKey::make(root_key);
    if (!key) return done(key.error());
    auto secret = key->secret();
    auto ciphertext = keyring_.encrypt(root_key, secret, SigningKeys::aad(root_key));
    crypto::wipe(secret);
    if (!ciphertext) return done(std::move(ciphertext).error());
    cmd::Command command;
    auto& made = *command.mutable_signing_key_change()->mutable_key();
    made.set_key_id(root_key);
    made.set_public_key(key->public_key());
    made.set_secret(std::move(*ciphertext));
    term_.propose(std::move(command), [this, self = term_.shared_from_this(),
                                       done = std::move(done)](const Result<uint64_t>& index) {
        auto next = [self, done, status = index ? Status() : Status(index.error())] { done(status); };
        if (!replica_.pool.post(next)) next();
    });
}

void Signer::reconcile() {
    const auto state = replica_.store.snapshot();
    {
        const std::lock_guard lock(mutex_);
        if (timer_ != 0) term_.cancel(timer_);
        timer_ = term_.after(replica_.config.root_key_gc_interval(), [this] { reconcile(); });
    }
    if (state->signing_keys.size() == 0) return;  // workload identities are not in use
    state->root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        const auto& id = key->key_id();
        const bool signs = key->state() == "active" || key->state() == "prepublished";
        if (!signs || state->signing_keys.find(id) || !keyring_.has(id)) return;
        make(id, [id](const Status& made) {
            if (!made && made.error().code() != Code::Cancelled)
                log::warn("server.keyring", "cannot create an identity signing key",
                          {{"key", id}, {"error", made.error().message()}});
        });
    });
    std::vector<RowPtr<SigningKeys>> ended;
    state->signing_keys.each([&](std::string_view, const RowPtr<SigningKeys>& key) {
        if (key->ended_index() != 0) ended.push_back(key);
    });
    if (ended.empty() || !term_.clock_is_settled() || nodes_need_old_keys(replica_, *state)) return;
    uint64_t oldest = state->index;
    state->allocs.each([&](std::string_view, const AllocPtr& record) {
        if (!record->brief.client_terminal) oldest = std::min(oldest, record->brief.create_index);
    });
    cmd::Command command;
    for (const auto& key : ended)
        if (key->ended_index() < oldest) command.mutable_signing_key_change()->add_removed(key->key_id());
    if (command.has_signing_key_change())
        term_.propose_quietly(std::move(command), "remove unused signing keys");
}

}  // namespace drover::server
