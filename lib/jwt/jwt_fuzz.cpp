// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of tokens, JWKS and PEM keys, each with the same input.
#include "jwt/token.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    static const auto key = *jwt::SigningKey::make("k");
    static const auto known = *jwt::PublicKeys::from_jwks(key.public_key());
    const std::string text(reinterpret_cast<const char*>(data), size);
    static_cast<void>(jwt::verify(known, text, {}, 0));
    if (const auto keys = jwt::PublicKeys::from_jwks(text))
        static_cast<void>(jwt::verify(*keys, *jwt::sign(key, {{"iat", 0}}), {}, 0));
    static_cast<void>(jwt::PublicKeys::from_pem({text}));
    return 0;
}
