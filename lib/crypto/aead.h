// SPDX-License-Identifier: Apache-2.0
// AES-GCM from OpenSSL: without the key nobody reads what was sealed, or changes it unseen.
#pragma once
#include <array>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::server {

// The bytes of a key: 32, or 16 or 24 for gossip, where Nomad's operators have such. They are wiped when
// it goes.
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

// `about` is not secret and not kept, but must be the same again: what was sealed for one place cannot
// be passed off as that of another.
Result<std::string> encrypt(const Key& key, std::string_view plain, std::string_view about);
// DataLoss when it is not what seal() made with this key about this.
Result<std::string> decrypt(const Key& key, std::string_view sealed, std::string_view about);

}  // namespace drover::server
