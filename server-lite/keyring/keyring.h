// SPDX-License-Identifier: Apache-2.0
// This server's root keys, by ID. The log and its snapshots hold only key IDs; the keys are in separate
// files, so neither reveals secrets without the other (docs/decisions/0015). The RootKeys table says which
// keys should exist and which is active. key_exchange.h replicates keys between servers.
//
// Adding or removing a key takes a log entry. While that entry is in flight, the key's file is named
// `ID.json.pending`, and after a crash the log decides whether the file stays:
//
//     make(), import_key() -> pending -> entry adds the key    -> settle(Keep)    -> ID.json
//     retire()             -> pending -> entry removes the key -> settle(Discard) -> no file
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "base/result.h"
#include "crypto/aead.h"

namespace drover::cluster {
class RootKeyBytes;
}

namespace drover::server {

class KeystoreCipher;

inline constexpr std::string_view kKeyAlgorithm = "aes256-gcm";

// Stores this server's root keys. Thread-safe. The methods that add, retire or settle keys write files, so do
// not call them on the thread that applies log entries.
class Keyring {
 public:
    // Opens the keystore in `dir`, which is created when the first key is stored. If `dir` is "", keys are
    // kept only in memory (agent -dev). An unreadable key file is logged and skipped, since the rest of the
    // server can run without it.
    static Result<std::unique_ptr<Keyring>> open(std::string dir);
    // Opens the keystore with `cipher`. Existing key files are rewritten as needed: encrypted if `cipher`
    // encrypts, and in plaintext otherwise. Fails if Vault cannot decrypt a file.
    static Result<std::unique_ptr<Keyring>> open(std::string dir, std::shared_ptr<KeystoreCipher> cipher);
    // Reads key `id` from the keystore in `dir` into a keyring in memory. Changes no file, so a running
    // server may be using the keystore. `cipher` may be null.
    static Result<std::unique_ptr<Keyring>> read_one(const std::string& dir, const std::string& id,
                                                     std::shared_ptr<KeystoreCipher> cipher);

    Result<std::string> make(std::string id);  // generates a key, and returns its ID
    // These methods transfer keys between servers. An import never replaces an existing key.
    Status import_key(const cluster::RootKeyBytes& given);
    Status export_key(const std::string& id, cluster::RootKeyBytes& to) const;
    Status copy_from(const Keyring& other, const std::string& id);  // does nothing if `other` lacks the key
    // Like has(), but also finds a file that an operator added after open().
    bool load(const std::string& id);
    // Whether the key came from a file that this process did not write.
    bool was_loaded(const std::string& id) const;
    Status retire(const std::string& id);
    enum class Resolution { Keep, Discard };
    void settle(const std::string& id, Resolution resolution);
    // Keeps each pending key for which known(id) is true, and deletes the other pending keys. Call it after
    // startup, once the state is up to date.
    void settle_all(const std::function<bool(const std::string& id)>& known);

    bool has(const std::string& id) const;
    // Both methods fail with DataLoss if the root key `id` is missing. They avoid NotFound, which callers
    // would take to mean that the variable does not exist.
    Result<std::string> encrypt(const std::string& id, std::string_view plain, std::string_view aad) const;
    Result<std::string> decrypt(const std::string& id, std::string_view ciphertext,
                                std::string_view aad) const;
    Result<std::string> hmac(const std::string& id, std::string_view message) const;  // fails likewise

 private:
    struct Entry {
        std::shared_ptr<const crypto::Key> key;
        bool pending = false;
        bool loaded = false;
    };
    explicit Keyring(std::string dir) : dir_(std::move(dir)) {}
    Status store(const std::string& id, const crypto::Key& key);
    std::string file(const std::string& id, bool pending) const;
    Status move(const std::string& id, bool pending);
    Result<std::shared_ptr<const crypto::Key>> find(const std::string& id) const;

    const std::string dir_;
    std::shared_ptr<KeystoreCipher> cipher_;
    // A key can be pushed and fetched at once. The later import would leave a second file, which no removal
    // deletes.
    std::mutex import_mutex_;
    mutable std::mutex mutex_;
    std::map<std::string, Entry> keys_;
};

}  // namespace drover::server
