// SPDX-License-Identifier: Apache-2.0
// The gossip encryption keys. The first encrypts, and all are tried for decryption. They are stored in a file
// (mode 0600) that overrides the configured `encrypt` key, so that a rotation survives restarts. Not
// thread-safe.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "crypto/aead.h"

namespace drover::cluster {
class GossipKeySet;
}

namespace drover::server::gossip {

class Keys {
 public:
    // Loads the keys from `file`. If that does not exist, uses the configured key `encrypt`, which must be
    // the base64 of 16, 24 or 32 bytes, or empty for no encryption. If `file` is "", keys are kept only in
    // memory.
    static Result<Keys> open(std::string file, const std::string& encrypt);

    bool any() const { return !keys_.empty(); }
    std::vector<std::string> list() const;  // in base64, primary key first
    // Applies a keyring action to `key`: "install", "use" or "remove". The change is stored before it takes
    // effect. The action "list" is accepted and changes nothing.
    Status apply(const std::string& action, const std::string& key);
    cluster::GossipKeySet to_keyring() const;
    // Replaces the keys with those of another server, unless that has none or has seen fewer changes.
    Status adopt(const cluster::GossipKeySet& keyring);

    Result<std::string> encrypt(std::string_view plain, std::string_view aad) const;
    Result<std::string> decrypt(std::string_view ciphertext, std::string_view aad) const;

 private:
    Status store(std::vector<crypto::Key> keys, uint64_t version);
    std::string version_file() const { return file_ + ".version"; }
    std::string file_;
    uint64_t version_ = 0;  // counts the changes; has its own file, since older releases read only keys
    std::vector<crypto::Key> keys_;
};

}  // namespace drover::server::gossip
