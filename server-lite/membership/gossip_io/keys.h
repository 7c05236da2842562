// SPDX-License-Identifier: Apache-2.0
// The keys that gossip is encrypted with: all are tried on what arrives, the first is for what is sent.
// They are kept in a file of their own (0600), which wins over `encrypt` of the configuration once it is
// there: a rotation outlives the agent. Not thread-safe.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "crypto/aead.h"

namespace drover::server::gossip {

class Keys {
 public:
    // `encrypt`: base64 of 16, 24 or 32 bytes; empty: none. `file`: empty: nothing is kept.
    static Result<Keys> open(std::string file, const std::string& encrypt);

    bool any() const { return !keys_.empty(); }
    std::vector<std::string> list() const;  // base64, the one in use first
    // install, use or remove; the file is written before it is in force. `list` does nothing.
    Status act(const std::string& action, const std::string& key);

    Result<std::string> encrypt(std::string_view plain, std::string_view about) const;
    Result<std::string> decrypt(std::string_view sealed, std::string_view about) const;

 private:
    Status keep(std::vector<Key> keys);
    std::string file_;
    std::vector<Key> keys_;
};

}  // namespace drover::server::gossip
