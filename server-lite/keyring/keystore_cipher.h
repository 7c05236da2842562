// SPDX-License-Identifier: Apache-2.0
// Envelope encryption of root key files. At startup, the server generates a data key and has Vault encrypt
// it. Each file holds a root key encrypted with a data key, plus that encrypted data key. A running server
// can therefore store new root keys without contacting Vault, and each file is self-contained.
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

// Encrypts and decrypts root key files. The const methods are thread-safe and do not contact Vault.
class KeystoreCipher {
 public:
    KeystoreCipher();  // encrypts nothing
    ~KeystoreCipher();
    // Creates a cipher from the `keyring` blocks in `config`, without writing any file. If a transit key is
    // active, fails unless Vault can both encrypt and decrypt with it.
    static Result<std::shared_ptr<KeystoreCipher>> create(const agentconfig::AgentConfig& config,
                                                          Runtime& runtime);

    bool encrypts() const { return !active_.empty(); }
    // If `file` is encrypted, asks Vault to decrypt the file's data key, so that get_key() can read the file.
    // Call it before the server starts.
    Status unlock(const cmd::KeyFile& file);
    // Stores `key` in `file`, encrypted if encrypts() is true. The file's key ID must already be set.
    Status put_key(const crypto::Key& key, cmd::KeyFile& file) const;
    Result<crypto::Key> get_key(const cmd::KeyFile& file) const;

 private:
    Status create_data_key(const TransitKey& transit);
    Status add_data_key(const TransitKey& transit, const std::string& wrapped);

    std::vector<TransitKey> transit_keys_;
    // Plaintext data keys, indexed by their Vault-encrypted form.
    std::map<std::string, crypto::Key> data_keys_;
    std::string active_;  // the Vault-encrypted data key used for new files
    std::unique_ptr<TransitTokenRenewer> renewer_;
};

// The name of a marker file that exists while the keystore is encrypted, even if it has no key yet.
inline constexpr std::string_view kEncryptedMarker = "encrypted";

}  // namespace drover::server
