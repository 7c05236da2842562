// SPDX-License-Identifier: Apache-2.0
// JWT keys: SigningKey signs tokens and PublicKeys verifies them. Both are immutable, cheap to copy and
// thread-safe.
#pragma once
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

struct _cjose_jwk_int;  // NOLINT: the library's name

namespace drover::jwt {

using KeyHandle = std::shared_ptr<const _cjose_jwk_int>;

class SigningKey {
 public:
    // Generates a 2048-bit RSA key. `id` becomes the `kid` header of its tokens.
    static Result<SigningKey> make(const std::string& id);
    // Parses the output of secret(). Error messages never include the key material.
    static Result<SigningKey> read(std::string_view secret);
    // Parses an unencrypted RSA private key. Its tokens have no `kid`.
    static Result<SigningKey> from_pem(std::string_view text);
    // Parses an RSA private key in PKCS #1 DER. `id` becomes the `kid` header of its tokens.
    static Result<SigningKey> from_der(std::string_view der, const std::string& id);
    // Wraps a shared secret for the HS algorithms. Such a key has no public part.
    static Result<SigningKey> hmac(std::string_view secret);

    std::string secret() const;      // JWK with the private key; store it encrypted
    std::string public_key() const;  // JWK for publishing in a JWKS
    const KeyHandle& handle() const { return key_; }

 private:
    KeyHandle key_;
};

// Returns the value of an `x5t` header for the first certificate in `pem`. `hash` is "sha1" or "sha256".
Result<std::string> certificate_thumbprint(std::string_view pem, const std::string& hash);

class PublicKeys {
 public:
    // Parses a JWKS or a single JWK. Skips keys of unsupported types and keys not meant for signatures. Fails
    // if none remains.
    static Result<PublicKeys> from_jwks(std::string_view json);
    // Parses public keys or certificates, one or more per string. They have no key ID, so verify() tries
    // each.
    static Result<PublicKeys> from_pem(const std::vector<std::string>& texts);

    struct Key {
        std::string id;       // the key ID; if empty, the key is tried regardless of a token's `kid`
        std::string curve;    // the elliptic curve, such as "P-256"; empty for an RSA key
        KeyHandle handle;     // null for an Ed25519 key, which cjose does not support
        std::string ed25519;  // the raw public key, if `curve` is "Ed25519"
    };
    const std::vector<Key>& all() const { return keys_; }

 private:
    Status add(KeyHandle handle);
    Status add(Key key);

    std::vector<Key> keys_;
};

}  // namespace drover::jwt
