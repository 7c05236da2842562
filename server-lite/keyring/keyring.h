// SPDX-License-Identifier: Apache-2.0
// Keyring: the root keys that this server has, by id. The log and the snapshots only name them; the keys
// themselves are in files of their own, so neither is any good without the other. Which key is the active
// one, and which there should be, says the state (table RootKeys). docs/decisions/0015 tells why;
// key_exchange.h has the servers share them.
//
// A key is made, and taken out, with an entry of the log in the middle. Its file is called `ID.json.pending`
// around that entry and `ID.json` otherwise; after a crash the log says what becomes of a pending one:
//
//     make()   -> pending -> entry: there is the key -> settle(stays) -> ID.json
//     take()   -> the same, of a key that another server has made
//     retire() -> pending -> entry: there is none    -> settle(goes)  -> no file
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

// Thread-safe. What makes, retires and settles writes files: never on the apply thread.
class Keyring {
 public:
    // `dir` is made with the first key; empty: nothing is stored (agent -dev). A file that cannot be read is
    // logged: the rest of the server does not depend on it.
    static Result<std::unique_ptr<Keyring>> open(std::string dir);
    // Also rewrites the key files in the form that `cipher` writes. Fails if Vault does not decrypt one.
    static Result<std::unique_ptr<Keyring>> open(std::string dir, std::shared_ptr<KeystoreCipher> cipher);

    Result<std::string> make(std::string id);  // the id
    // From another server, and for one. What is here is never replaced.
    Status import_key(const cluster::RootKeyBytes& given);
    Status export_key(const std::string& id, cluster::RootKeyBytes& to) const;
    Status copy_from(const Keyring& other, const std::string& id);  // does nothing if `other` lacks the key
    // Like has(), but also finds a file that an operator added after open().
    bool load(const std::string& id);
    // Whether the key came from a file that this process did not write.
    bool was_loaded(const std::string& id) const;
    Status retire(const std::string& id);
    enum class Resolution { Keep, Discard };
    void settle(const std::string& id, Resolution fate);
    // After a start, when the state is complete.
    void settle_all(const std::function<bool(const std::string& id)>& known);

    bool has(const std::string& id) const;
    // DataLoss when the key is not here; not NotFound, which is what a variable is that was never written.
    Result<std::string> encrypt(const std::string& id, std::string_view plain, std::string_view about) const;
    Result<std::string> decrypt(const std::string& id, std::string_view sealed, std::string_view about) const;

 private:
    struct Held {
        std::shared_ptr<const Key> key;
        bool pending = false;
        bool loaded = false;
    };
    explicit Keyring(std::string dir) : dir_(std::move(dir)) {}
    Status store(const std::string& id, const Key& key);
    std::string file(const std::string& id, bool pending) const;
    Status move(const std::string& id, bool pending);
    Result<std::shared_ptr<const Key>> find(const std::string& id) const;

    const std::string dir_;
    std::shared_ptr<KeystoreCipher> cipher_;
    mutable std::mutex mutex_;
    std::map<std::string, Held> keys_;
};

}  // namespace drover::server
