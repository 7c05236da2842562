// SPDX-License-Identifier: Apache-2.0
#include "jwt/keys.h"

#include <cjose/cjose.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <algorithm>

#include "base/escape.h"
#include "base/json.h"
#include "jwt/base64url.h"

namespace drover::jwt {
namespace {

using Json = nlohmann::json;

constexpr size_t kJwksBytesMax = 1u << 20;
constexpr size_t kKeysMax = 100;
constexpr size_t kRsaBits = 2048, kRsaBitsMax = 8192;  // larger keys are too slow to verify with
constexpr size_t kIdBytesMax = 256;
constexpr size_t kEd25519KeyBytes = 32;

template <class... Args>
Error bad_key(fmt::format_string<Args...> format, Args&&... args) {
    ERR_clear_error();
    return make_error(Code::InvalidArgument, format, std::forward<Args>(args)...);
}

KeyHandle own(cjose_jwk_t* key) {
    return {key, [](const cjose_jwk_t* held) { cjose_jwk_release(const_cast<cjose_jwk_t*>(held)); }};
}

Result<KeyHandle> import(const std::string& json) {
    cjose_err error{};
    auto* key = cjose_jwk_import(json.data(), json.size(), &error);
    if (!key) return bad_key("the key cannot be used ({})", error.message);
    return own(key);
}

// Exports a key as a JWK. Wipes cjose's buffer, which may hold the private key.
Json show(const KeyHandle& key, bool whole) {
    char* text = cjose_jwk_to_json(key.get(), whole, nullptr);
    DROVER_ASSERT(text);
    auto out = try_parse_json(text);
    OPENSSL_cleanse(text, strlen(text));
    free(text);
    return out;
}

using Number = std::vector<uint8_t>;

Number number_of(const EVP_PKEY* key, const char* name) {
    BIGNUM* number = nullptr;
    if (EVP_PKEY_get_bn_param(key, name, &number) != 1) return {};
    Number out(static_cast<size_t>(BN_num_bytes(number)));
    BN_bn2bin(number, out.data());
    BN_free(number);
    return out;
}

Result<KeyHandle> from_openssl(const EVP_PKEY* key) {
    cjose_jwk_t* made = nullptr;
    cjose_err error{};
    if (EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA) {
        auto n = number_of(key, OSSL_PKEY_PARAM_RSA_N), e = number_of(key, OSSL_PKEY_PARAM_RSA_E);
        cjose_jwk_rsa_keyspec spec{};
        spec.n = n.data(), spec.nlen = n.size(), spec.e = e.data(), spec.elen = e.size();
        made = cjose_jwk_create_RSA_spec(&spec, &error);
    } else if (EVP_PKEY_get_base_id(key) == EVP_PKEY_EC) {
        std::array<char, 64> group{};
        EVP_PKEY_get_group_name(key, group.data(), group.size(), nullptr);
        auto x = number_of(key, OSSL_PKEY_PARAM_EC_PUB_X), y = number_of(key, OSSL_PKEY_PARAM_EC_PUB_Y);
        cjose_jwk_ec_keyspec spec{};
        spec.crv = static_cast<cjose_jwk_ec_curve>(OBJ_txt2nid(group.data()));
        spec.x = x.data(), spec.xlen = x.size(), spec.y = y.data(), spec.ylen = y.size();
        made = cjose_jwk_create_EC_spec(&spec, &error);
    }
    if (!made) return bad_key("the key type must be RSA, P-256, P-384, P-521 or Ed25519");
    return own(made);
}

// Returns the raw public key, or an empty string for a key of another type.
std::string raw_ed25519_key(const EVP_PKEY* key) {
    std::array<unsigned char, kEd25519KeyBytes> raw{};
    size_t size = raw.size();
    if (EVP_PKEY_get_base_id(key) != EVP_PKEY_ED25519 ||
        EVP_PKEY_get_raw_public_key(key, raw.data(), &size) != 1)
        return {};
    return {raw.begin(), raw.end()};
}

// Converts a private key with its prime factors, which make signing several times faster.
Result<KeyHandle> private_rsa_key(const EVP_PKEY* key, const std::string& id) {
    cjose_jwk_rsa_keyspec spec{};
    std::vector<Number> numbers;
    const auto copy = [&](const char* name, uint8_t*& data, size_t& size) {
        auto& number = numbers.emplace_back(number_of(key, name));
        data = number.data(), size = number.size();
    };
    copy(OSSL_PKEY_PARAM_RSA_N, spec.n, spec.nlen);
    copy(OSSL_PKEY_PARAM_RSA_E, spec.e, spec.elen);
    copy(OSSL_PKEY_PARAM_RSA_D, spec.d, spec.dlen);
    copy(OSSL_PKEY_PARAM_RSA_FACTOR1, spec.p, spec.plen);
    copy(OSSL_PKEY_PARAM_RSA_FACTOR2, spec.q, spec.qlen);
    copy(OSSL_PKEY_PARAM_RSA_EXPONENT1, spec.dp, spec.dplen);
    copy(OSSL_PKEY_PARAM_RSA_EXPONENT2, spec.dq, spec.dqlen);
    copy(OSSL_PKEY_PARAM_RSA_COEFFICIENT1, spec.qi, spec.qilen);
    if (std::ranges::any_of(numbers, [](const Number& number) { return number.size() * 8 > kRsaBitsMax; }))
        return bad_key("the key has more than {} bits", kRsaBitsMax);
    cjose_err error{};
    auto* made = cjose_jwk_create_RSA_spec(&spec, &error);
    for (auto& number : numbers) OPENSSL_cleanse(number.data(), number.size());
    if (!made) return bad_key("the key cannot be used ({})", error.message);
    auto handle = own(made);
    if (!id.empty() && !cjose_jwk_set_kid(made, id.data(), id.size(), &error))
        return make_error(Code::Internal, "cannot set the key ID: {}", error.message);
    return handle;
}

std::unique_ptr<BIO, decltype(&BIO_free)> pem_reader(std::string_view pem) {
    return {BIO_new_mem_buf(pem.data(), static_cast<int>(std::min(pem.size(), kJwksBytesMax))), BIO_free};
}

// Keeps OpenSSL from prompting on the terminal.
int no_password(char* /*buffer*/, int /*size*/, int /*writing*/, void* /*context*/) {
    return -1;
}

}  // namespace

Result<SigningKey> SigningKey::make(const std::string& id) {
    cjose_err error{};
    static constexpr std::array<uint8_t, 3> kExponent = {1, 0, 1};
    auto* made = cjose_jwk_create_RSA_random(kRsaBits, kExponent.data(), kExponent.size(), &error);
    if (!made) return make_error(Code::Internal, "cannot generate an RSA key: {}", error.message);
    SigningKey out;
    out.key_ = own(made);
    if (!cjose_jwk_set_kid(made, id.data(), id.size(), &error))
        return make_error(Code::Internal, "cannot set the key ID: {}", error.message);
    return out;
}

Result<SigningKey> SigningKey::read(std::string_view secret) {
    SigningKey out;
    DROVER_TRY(out.key_, import(std::string(secret)));
    if (cjose_jwk_get_kty(out.key_.get(), nullptr) != CJOSE_JWK_KTY_RSA ||
        !show(out.key_, true).contains("d"))
        return bad_key("the key is not a private RSA key");
    return out;
}

Result<SigningKey> SigningKey::from_pem(std::string_view text) {
    if (text.size() > kJwksBytesMax) return bad_key("the PEM data has more than {} bytes", kJwksBytesMax);
    const auto in = pem_reader(text);
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
        in ? PEM_read_bio_PrivateKey(in.get(), nullptr, no_password, nullptr) : nullptr, EVP_PKEY_free);
    if (!key || EVP_PKEY_get_base_id(key.get()) != EVP_PKEY_RSA)
        return bad_key("expected an unencrypted RSA private key in PEM");
    SigningKey out;
    DROVER_TRY(out.key_, private_rsa_key(key.get(), ""));
    return out;
}

Result<SigningKey> SigningKey::from_der(std::string_view der, const std::string& id) {
    const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
        d2i_PrivateKey(EVP_PKEY_RSA, nullptr, &bytes, std::ssize(der)), EVP_PKEY_free);
    if (!key) return bad_key("expected an RSA private key in DER");
    SigningKey out;
    DROVER_TRY(out.key_, private_rsa_key(key.get(), id));
    return out;
}

Result<SigningKey> SigningKey::hmac(std::string_view secret) {
    const Json jwk = {{"kty", "oct"}, {"k", base64_url(secret)}};
    SigningKey out;
    DROVER_TRY(out.key_, import(dump_json_or_throw(jwk)));
    return out;
}

std::string SigningKey::secret() const {
    return dump_json_or_throw(show(key_, true));
}

std::string SigningKey::public_key() const {
    auto key = show(key_, false);
    key["use"] = "sig";
    key["alg"] = "RS256";
    return dump_json_or_throw(key);
}

Result<std::string> certificate_thumbprint(std::string_view pem, const std::string& hash) {
    const auto in = pem_reader(pem);
    const std::unique_ptr<X509, decltype(&X509_free)> certificate(
        in ? PEM_read_bio_X509(in.get(), nullptr, no_password, nullptr) : nullptr, X509_free);
    if (!certificate) return bad_key("expected a certificate in PEM");
    const auto* algorithm = EVP_get_digestbyname(hash.c_str());
    std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
    unsigned size = 0;
    if (!algorithm || X509_digest(certificate.get(), algorithm, digest.data(), &size) != 1)
        return bad_key("cannot hash the certificate with {}", hash);
    return base64_url(std::string(digest.begin(), digest.begin() + size));
}

Status PublicKeys::add(KeyHandle handle) {
    Key key;
    const auto kind = cjose_jwk_get_kty(handle.get(), nullptr);
    const auto bits = cjose_jwk_get_keysize(handle.get(), nullptr);
    if (kind == CJOSE_JWK_KTY_RSA && (bits < kRsaBits || bits > kRsaBitsMax))
        return bad_key("an RSA key has {} bits, expected {} to {}", bits, kRsaBits, kRsaBitsMax);
    if (kind == CJOSE_JWK_KTY_EC) {
        const auto curve = cjose_jwk_EC_get_curve(handle.get(), nullptr);
        key.curve = curve == CJOSE_JWK_EC_P_256 ? "P-256" : curve == CJOSE_JWK_EC_P_384 ? "P-384" : "P-521";
    }
    if (const char* id = cjose_jwk_get_kid(handle.get(), nullptr)) key.id = id;
    key.handle = std::move(handle);
    return add(std::move(key));
}

Status PublicKeys::add(Key key) {
    if (keys_.size() >= kKeysMax) return bad_key("there are more than {} keys", kKeysMax);
    if (key.id.size() > kIdBytesMax) return bad_key("a key ID has more than {} bytes", kIdBytesMax);
    keys_.push_back(std::move(key));
    return {};
}

Result<PublicKeys> PublicKeys::from_jwks(std::string_view json) {
    if (json.size() > kJwksBytesMax) return bad_key("the key set has more than {} bytes", kJwksBytesMax);
    auto set = try_parse_json(json);
    if (set.is_object() && set.contains("kty")) set = Json{{"keys", Json::array({std::move(set)})}};
    if (!set.is_object() || !set.contains("keys") || !set["keys"].is_array())
        return bad_key("invalid JWKS: expected a JSON object with a \"keys\" array");
    PublicKeys out;
    const auto text_of = [](const Json& key, const char* name) {
        const auto found = key.find(name);
        return found != key.end() && found->is_string() ? found->get<std::string>() : std::string();
    };
    for (const auto& key : set["keys"]) {
        if (!key.is_object()) continue;
        const auto kind = text_of(key, "kty"), use = text_of(key, "use");
        if (!use.empty() && use != "sig") continue;
        if (kind == "OKP" && text_of(key, "crv") == "Ed25519")
            if (const auto raw = from_base64_url(text_of(key, "x")); raw && raw->size() == kEd25519KeyBytes)
                DROVER_CHECK(out.add(Key{.id = text_of(key, "kid"), .curve = "Ed25519", .ed25519 = *raw}));
        // Symmetric keys are not accepted: anyone who can verify with one can also sign.
        if (kind != "RSA" && kind != "EC") continue;
        const auto truncated = [&](const char* name) { return is_truncated_base64(text_of(key, name)); };
        if (truncated("n") || truncated("e") || truncated("x") || truncated("y")) continue;
        // Copy only the public key's fields. cjose would also decode the private fields, which were not
        // checked above.
        Json needed;
        for (const char* name : {"kty", "kid", "n", "e", "crv", "x", "y"})
            if (auto text = text_of(key, name); !text.empty()) needed[name] = std::move(text);
        auto handle = import(dump_json(needed));
        if (handle) DROVER_CHECK(out.add(std::move(*handle)));
    }
    if (out.keys_.empty()) return bad_key("the key set has no RSA, EC or Ed25519 key for signatures");
    ERR_clear_error();
    return out;
}

Result<PublicKeys> PublicKeys::from_pem(const std::vector<std::string>& texts) {
    PublicKeys out;
    for (const auto& text : texts) {
        if (text.size() > kJwksBytesMax) return bad_key("the PEM data has more than {} bytes", kJwksBytesMax);
        const auto in = pem_reader(text);
        char *name = nullptr, *header = nullptr;
        unsigned char* bytes = nullptr;
        long size = 0;
        const size_t before = out.keys_.size();
        while (PEM_read_bio(in.get(), &name, &header, &bytes, &size) == 1) {
            const std::string what = name;
            const unsigned char* at = bytes;
            EVP_PKEY* key = nullptr;
            if (what == PEM_STRING_PUBLIC) {
                key = d2i_PUBKEY(nullptr, &at, size);
            } else if (what == PEM_STRING_RSA_PUBLIC) {
                key = d2i_PublicKey(EVP_PKEY_RSA, nullptr, &at, size);
            } else if (what == PEM_STRING_X509) {
                X509* certificate = d2i_X509(nullptr, &at, size);
                key = certificate ? X509_get_pubkey(certificate) : nullptr;
                X509_free(certificate);
            }
            OPENSSL_free(name);
            OPENSSL_free(header);
            OPENSSL_clear_free(bytes, static_cast<size_t>(size));
            if (!key) return bad_key("\"{}\" is not a valid public key or certificate", visible(what));
            const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> owned(key, EVP_PKEY_free);
            if (const auto raw = raw_ed25519_key(key); !raw.empty()) {
                DROVER_CHECK(out.add(Key{.curve = "Ed25519", .ed25519 = raw}));
                continue;
            }
            DROVER_TRY(auto handle, from_openssl(key));
            DROVER_CHECK(out.add(std::move(handle)));
        }
        ERR_clear_error();
        if (out.keys_.size() == before)
            return bad_key("no public key or certificate: expected PEM data (-----BEGIN PUBLIC KEY-----)");
    }
    if (out.keys_.empty()) return bad_key("no key was given");
    return out;
}

}  // namespace drover::jwt
