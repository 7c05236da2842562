// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/keystore_cipher.h"

#include "proto/raft/variable.pb.h"
#include "server-lite/keyring/token_renewer.h"

namespace drover::server {
namespace {

Result<crypto::Key> key_from_secret(std::string& bytes) {
    auto key = crypto::Key::from(bytes);
    crypto::wipe(bytes);
    return key;
}

}  // namespace

KeystoreCipher::KeystoreCipher() = default;
KeystoreCipher::~KeystoreCipher() = default;

Result<std::shared_ptr<KeystoreCipher>> KeystoreCipher::create(const agentconfig::AgentConfig& config,
                                                               Runtime& runtime) {
    auto cipher = std::make_shared<KeystoreCipher>();
    DROVER_TRY(cipher->transit_keys_, read_keyring_blocks(config));
    for (const auto& transit : cipher->transit_keys_) {
        if (transit.vault.address.empty())
            return Error(Code::InvalidArgument, "keyring \"transit\": set address or VAULT_ADDR");
        if (!transit.active) continue;
        DROVER_CHECK(cipher->create_data_key(transit).context("keyring \"transit\""));
        // There is nothing to renew if no token is configured, as when a Vault proxy authenticates requests.
        if (transit.renew_token && !transit.vault.token.empty())
            cipher->renewer_ = std::make_unique<TransitTokenRenewer>(runtime, transit.vault);
    }
    return cipher;
}

Status KeystoreCipher::create_data_key(const TransitKey& transit) {
    DROVER_TRY(const auto key, crypto::Key::random());
    DROVER_TRY(active_, transit_encrypt(transit.vault, transit.path, key.bytes()));
    // Have Vault decrypt the new key right away, so that a token without decrypt permission fails now rather
    // than at the next start.
    return add_data_key(transit, active_);
}

Status KeystoreCipher::add_data_key(const TransitKey& transit, const std::string& wrapped) {
    DROVER_TRY(auto bytes, transit_decrypt(transit.vault, transit.path, wrapped));
    DROVER_TRY(const auto key, key_from_secret(bytes));
    data_keys_.emplace(wrapped, key);
    return {};
}

Status KeystoreCipher::unlock(const cmd::KeyFile& file) {
    if (file.wrapped_key().empty() || data_keys_.contains(file.wrapped_key())) return {};
    std::string failures;
    for (const auto& transit : transit_keys_) {
        const auto added = add_data_key(transit, file.wrapped_key());
        if (added) return {};
        failures += "; " + added.error().message();
    }
    return make_error(Code::FailedPrecondition,
                      "the key is encrypted by Vault: configure the keyring \"transit\" block that encrypted "
                      "it, active or not{}",
                      failures);
}

Status KeystoreCipher::put_key(const crypto::Key& key, cmd::KeyFile& file) const {
    file.set_wrapped_key(active_);
    if (encrypts()) {
        DROVER_TRY(*file.mutable_key(), crypto::encrypt(data_keys_.at(active_), key.bytes(), file.key_id()));
    } else {
        file.set_key(std::string(key.bytes()));
    }
    return {};
}

Result<crypto::Key> KeystoreCipher::get_key(const cmd::KeyFile& file) const {
    if (file.wrapped_key().empty()) return crypto::Key::from(file.key());
    const auto data_key = data_keys_.find(file.wrapped_key());
    if (data_key == data_keys_.end())
        return Error(Code::FailedPrecondition,
                     "the key is encrypted by Vault: restart the server to read it");
    DROVER_TRY(auto bytes, crypto::decrypt(data_key->second, file.key(), file.key_id()));
    return key_from_secret(bytes);
}

}  // namespace drover::server
