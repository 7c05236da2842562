// SPDX-License-Identifier: Apache-2.0
// The random key that encrypts the root keys in one snapshot. The snapshot stores it wrapped, as one of:
//
//     scrypt:v1:SALT:CIPHERTEXT       AES-256-GCM under a key derived from a passphrase; both in base64
//     transit:MOUNT/NAME:CIPHERTEXT   by Vault's transit engine
#pragma once
#include <string>

#include "base/result.h"
#include "crypto/aead.h"
#include "server-lite/keyring/transit.h"

namespace drover::server {

// Selects how a snapshot's data key is encrypted: with a passphrase or by Vault. At most one of
// `passphrase_file` and `transit_key` is set.
struct KeyProtection {
    std::string passphrase_file;
    std::string transit_key;  // the Vault transit key, in the form MOUNT/NAME
    VaultAccess vault;

    bool empty() const { return passphrase_file.empty() && transit_key.empty(); }
};

struct DataKey {
    crypto::Key key;
    std::string wrapped;
};

// Both functions block while they derive a key from the passphrase or wait for Vault.
Result<DataKey> new_data_key(const KeyProtection& protection);
Result<crypto::Key> unwrap_data_key(const std::string& wrapped, const KeyProtection& protection);

// Describes what is needed to unwrap the key, for use in messages. Example: "a passphrase
// (-passphrase-file)".
std::string describe_wrapping(const std::string& wrapped);

// Reads a passphrase or token: one line of UTF-8, without a byte order mark or surrounding white space.
Result<std::string> read_secret_file(const std::string& path);

}  // namespace drover::server
