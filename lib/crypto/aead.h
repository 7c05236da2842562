// SPDX-License-Identifier: Apache-2.0
// Authenticated encryption with OpenSSL's AES-GCM.
#pragma once
#include <array>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::crypto {

// An AES key, wiped on destruction. It has 32 bytes; 16 and 24 are accepted for gossip keys taken over from
// Nomad.
class Key {
 public:
    static constexpr size_t kBytes = 32;
    static Result<Key> random();
    static Result<Key> from(std::string_view bytes);
    Key(const Key&) = default;
    Key& operator=(const Key&) = default;
    ~Key();

    std::string_view bytes() const { return {reinterpret_cast<const char*>(bytes_.data()), size_}; }

 private:
    Key() = default;
    std::array<unsigned char, kBytes> bytes_{};
    size_t size_ = kBytes;
};

void wipe(std::string& secret);

// `aad` is authenticated but neither encrypted nor stored. Decryption needs the same value, which binds the
// ciphertext to its context.
Result<std::string> encrypt(const Key& key, std::string_view plain, std::string_view aad);
// Fails with DataLoss if the ciphertext was altered, or if the key or `aad` differs.
Result<std::string> decrypt(const Key& key, std::string_view ciphertext, std::string_view aad);

}  // namespace drover::crypto
