// SPDX-License-Identifier: Apache-2.0
#include "crypto/digest.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

namespace drover::crypto {

Hasher::Hasher() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {}

Hasher Hasher::sha256() {
    auto hasher = create("sha256");
    DROVER_ASSERT(hasher.has_value());
    return std::move(*hasher);
}

Result<Hasher> Hasher::create(const std::string& algorithm) {
    Hasher hasher;
    const EVP_MD* const type = EVP_get_digestbyname(algorithm.c_str());
    if (!hasher.context_ || !type || EVP_DigestInit_ex(hasher.context_.get(), type, nullptr) != 1)
        return make_error(Code::Unimplemented, "{} is not available", algorithm);
    return hasher;
}

void Hasher::update(std::string_view bytes) {
    DROVER_ASSERT(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
}

std::string Hasher::finish() {
    unsigned char out[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    DROVER_ASSERT(EVP_DigestFinal_ex(context_.get(), out, &size) == 1);
    return {out, out + size};
}

Result<std::string> digest(const std::string& algorithm, std::string_view bytes) {
    DROVER_TRY(auto hasher, Hasher::create(algorithm));
    hasher.update(bytes);
    return hasher.finish();
}

std::string sha256(std::string_view bytes) {
    auto hasher = Hasher::sha256();
    hasher.update(bytes);
    return hasher.finish();
}

std::string hmac_sha256(std::string_view key, std::string_view bytes) {
    unsigned char out[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    // Pass "" for an empty key, because OpenSSL treats a null pointer as "no key given".
    DROVER_ASSERT(HMAC(EVP_sha256(), key.empty() ? "" : key.data(), static_cast<int>(key.size()),
                       reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), out, &size));
    return {out, out + size};
}

}  // namespace drover::crypto
