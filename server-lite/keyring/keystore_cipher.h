// SPDX-License-Identifier: Apache-2.0
// Envelope encryption of key files. Each start creates a data key, has Vault encrypt it, and stores the
// result in every file. A running server therefore stores new root keys without Vault, and each file can be
// copied alone.
#pragma once
#include <map>
#include <memory>

#include "crypto/aead.h"
#include "server-lite/keyring/keyring_config.h"

namespace drover::cmd {
class KeyFile;
}

namespace drover::server {

class Runtime;
class TransitTokenRenewer;

// The const methods are thread-safe and do not contact Vault.
class KeystoreCipher {
 public:
    KeystoreCipher();  // encrypts nothing
    ~KeystoreCipher();
    // Fails unless Vault both encrypts and decrypts with the active key. Writes no file.
    static Result<std::shared_ptr<KeystoreCipher>> create(const agentconfig::AgentConfig& config,
                                                          Runtime& runtime);

    bool encrypts() const { return !active_.empty(); }
    // Has Vault decrypt the file's data key, if it has one. Call it before the server starts.
    Status unlock(const cmd::KeyFile& file);
    // Stores `key` in `file`, encrypted if encrypts() is true. The file's key ID must already be set.
    Status put_key(const crypto::Key& key, cmd::KeyFile& file) const;
    Result<crypto::Key> get_key(const cmd::KeyFile& file) const;

 private:
    Status create_data_key(const TransitKey& transit);
    Status add_data_key(const TransitKey& transit, const std::string& wrapped);

    std::vector<TransitKey> transit_keys_;
    std::map<std::string, crypto::Key> data_keys_;  // by their wrapped form
    std::string active_;                            // the wrapped data key for new files
    std::unique_ptr<TransitTokenRenewer> renewer_;
};

// The name of a marker file that exists while the keystore is encrypted, even if it has no key yet.
inline constexpr std::string_view kEncryptedMarker = "encrypted";

}  // namespace drover::server
