// SPDX-License-Identifier: Apache-2.0
// Message digests and HMAC, by OpenSSL. All results are raw bytes; base/hex.h encodes them.
#pragma once
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"

struct evp_md_ctx_st;

namespace drover::crypto {

// Computes a digest incrementally.
class Hasher {
 public:
    static Hasher sha256();
    // `algorithm` is an OpenSSL name such as "md5" or "sha512". Returns Unimplemented if it is unknown or
    // disabled, as MD5 is in FIPS mode.
    static Result<Hasher> create(const std::string& algorithm);

    void update(std::string_view bytes);
    // Returns the digest. The hasher cannot be used afterwards.
    std::string finish();

 private:
    Hasher();
    std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

// Hashes `bytes` with the named OpenSSL algorithm. Returns Unimplemented if the algorithm is unknown or
// disabled.
Result<std::string> digest(const std::string& algorithm, std::string_view bytes);
std::string sha256(std::string_view bytes);
std::string hmac_sha256(std::string_view key, std::string_view bytes);

}  // namespace drover::crypto
