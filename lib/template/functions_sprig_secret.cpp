// SPDX-License-Identifier: Apache-2.0
// sprig's password, key, certificate and random functions. Random results differ in each rendering, so a
// template that uses them changes every time.
#include <crypt.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

#include <fmt/format.h>

#include "base/strings.h"
#include "crypto/digest.h"
#include "template/certificate.h"
#include "template/functions.h"
#include "template/sprig.h"
#include "template/text.h"

namespace drover::templates {
namespace {

std::string random_bytes(size_t count) {
    std::string out(count, '\0');
    if (RAND_bytes(reinterpret_cast<unsigned char*>(out.data()), static_cast<int>(count)) != 1)
        throw Failure{"OpenSSL cannot generate random bytes"};
    return out;
}

uint64_t random_below(uint64_t limit) {
    uint64_t number = 0;
    const auto bytes = random_bytes(sizeof number);
    std::copy(bytes.begin(), bytes.end(), reinterpret_cast<char*>(&number));
    return number % limit;
}

Value random_number(Call& c) {
    if (c.integer(1) <= c.integer(0)) throw Failure{"invalid argument to Intn"};
    return {
        c.integer(0) + static_cast<int64_t>(random_below(static_cast<uint64_t>(c.integer(1) - c.integer(0)))),
        kInt};
}

Value shuffle(Call& c) {
    auto all = split_text(c.text(0), "");
    for (size_t i = all.size(); i > 1; --i) std::swap(all[i - 1], all[random_below(i)]);
    return join(all, "");
}

std::string bcrypt(const std::string& password) {
    constexpr int kCost = 10;
    if (password.size() > 72) throw Failure{"bcrypt: password length exceeds 72 bytes"};
    if (password.find('\0') != password.npos)
        throw Failure{"bcrypt: the password must not contain a NUL character"};
    const auto random = random_bytes(16);
    char salt[CRYPT_GENSALT_OUTPUT_SIZE];
    crypt_data work = {};
    const bool salted = crypt_gensalt_rn("$2a$", kCost, random.data(), 16, salt, sizeof salt) != nullptr;
    const char* hash = salted ? crypt_r(password.c_str(), salt, &work) : nullptr;
    if (!hash || hash[0] == '*') throw Failure{"bcrypt is not available"};
    return hash;
}

Value htpasswd(Call& c) {
    if (c.text(0).find(':') != std::string::npos) return fmt::format("invalid username: {}", c.text(0));
    return c.text(0) + ":" + bcrypt(c.text(1));
}

// ---- the Master Password algorithm, which derives a site's password deterministically

std::string with_length(const std::string& text) {
    const auto size = static_cast<uint32_t>(text.size());
    std::string out;
    for (int shift = 24; shift >= 0; shift -= 8) out += static_cast<char>(size >> shift);
    return out + text;
}

std::string_view characters_for(char sign) {
    switch (sign) {
        case 'V':
            return "AEIOU";
        case 'C':
            return "BCDFGHJKLMNPQRSTVWXYZ";
        case 'v':
            return "aeiou";
        case 'c':
            return "bcdfghjklmnpqrstvwxyz";
        case 'A':
            return "AEIOUBCDFGHJKLMNPQRSTVWXYZ";
        case 'a':
            return "AEIOUaeiouBCDFGHJKLMNPQRSTVWXYZbcdfghjklmnpqrstvwxyz";
        case 'n':
            return "0123456789";
        case 'o':
            return "@&%?,=[]_:-+*$#!'^~;()/.";
        default:
            return "AEIOUaeiouBCDFGHJKLMNPQRSTVWXYZbcdfghjklmnpqrstvwxyz0123456789!@#$%^&*()";
    }
}

std::vector<std::string> layouts_of(const std::string& kind) {
    if (kind == "maximum") return {"anoxxxxxxxxxxxxxxxxx", "axxxxxxxxxxxxxxxxxno"};
    if (kind == "medium") return {"CvcnoCvc", "CvcCvcno"};
    if (kind == "short") return {"Cvcn"};
    if (kind == "basic") return {"aaanaaan", "aannaaan", "aaannaaa"};
    if (kind == "pin") return {"nnnn"};
    if (kind != "long") throw Failure{fmt::format("cannot find password template {}", kind)};
    // Build the 21 patterns for "long" passwords. Each has three groups of consonants (C, c) and vowels (v),
    // with a digit and a symbol ("no") after the first, second or third group.
    std::vector<std::string> out;
    for (const auto* groups : {"vvv", "cvv", "vcv", "vvc", "ccv", "vcc", "cvc"})
        for (int behind = 0; behind < 3; ++behind) {
            std::string layout;
            for (int i = 0; i < 3; ++i) {
                layout += std::string("Cvc") + groups[i];
                if (i == behind) layout += "no";
            }
            out.push_back(std::move(layout));
        }
    return out;
}

Value derive_password(Call& c) {
    const std::string scope = "com.lyndir.masterpassword";
    const auto &kind = c.text(1), &password = c.text(2), &user = c.text(3), &site = c.text(4);
    if (c.integer(0) < 0 || c.integer(0) > UINT32_MAX) throw Failure{"the counter is out of range"};
    const auto layouts = layouts_of(kind);
    const auto salt = scope + with_length(user);
    std::string key(64, '\0');
    constexpr uint64_t kMemoryMax = 64u << 20;
    if (EVP_PBE_scrypt(password.data(), password.size(), reinterpret_cast<const unsigned char*>(salt.data()),
                       salt.size(), 32768, 8, 2, kMemoryMax, reinterpret_cast<unsigned char*>(key.data()),
                       key.size()) != 1)
        throw Failure{"scrypt is not available"};
    auto message = scope + with_length(site);
    for (int shift = 24; shift >= 0; shift -= 8) message += static_cast<char>(c.integer(0) >> shift);
    const auto seed = crypto::hmac_sha256(key, message);
    auto byte = [&](size_t i) { return static_cast<size_t>(static_cast<unsigned char>(seed[i])); };
    const auto& layout = layouts[byte(0) % layouts.size()];
    std::string out;
    for (size_t i = 0; i < layout.size(); ++i) {
        const auto letters = characters_for(layout[i]);
        out += letters[byte(i + 1) % letters.size()];
    }
    return out;
}

// ---- AES-256-CBC, with the zero-padded password as the key

std::string aes(const std::string& password, std::string_view iv, std::string_view text, int encrypt) {
    auto key = password;
    key.resize(32);
    const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> context(EVP_CIPHER_CTX_new(),
                                                                                  EVP_CIPHER_CTX_free);
    std::string out(text.size() + 16, '\0');
    auto* bytes = reinterpret_cast<unsigned char*>(out.data());
    int size = 0, rest = 0;
    const bool good =
        context &&
        EVP_CipherInit_ex(context.get(), EVP_aes_256_cbc(), nullptr,
                          reinterpret_cast<const unsigned char*>(key.data()),
                          reinterpret_cast<const unsigned char*>(iv.data()), encrypt) == 1 &&
        EVP_CipherUpdate(context.get(), bytes, &size, reinterpret_cast<const unsigned char*>(text.data()),
                         static_cast<int>(text.size())) == 1 &&
        EVP_CipherFinal_ex(context.get(), bytes + size, &rest) == 1;
    if (!good) throw Failure{"the text cannot be decrypted: is the password right?"};
    out.resize(static_cast<size_t>(size + rest));
    return out;
}

Value encrypt_aes(Call& c) {
    const auto iv = random_bytes(16);
    return base64_encode(iv + aes(c.text(0), iv, c.text(1), 1));
}

Value decrypt_aes(Call& c) {
    const auto bytes = base64_decode(c.text(1));
    if (!bytes || bytes->size() < 32 || bytes->size() % 16 != 0)
        throw Failure{"the input is not valid encryptAES output"};
    const std::string_view all = *bytes;
    return aes(c.text(0), all.substr(0, 16), all.substr(16), 0);
}

// ---- certificates

constexpr std::string_view kCertificatePairNames[] = {"Cert", "Key"};
constexpr Type kCertificatePair{
    .kind = Kind::Struct, .name = "sprig.certificate", .fields = kCertificatePairNames};

Value pair_of(const Certificate& made) {
    return {List{made.certificate, made.key}, kCertificatePair};
}

Certificate certificate_of(const Value& value) {
    if (!value.is(kCertificatePair))
        throw Failure{fmt::format("wrong type for value; expected sprig.certificate; got {}",
                                  value.exists() ? value.type().name : "<nil>")};
    return {value.items()[0].text(), value.items()[1].text()};
}

std::vector<std::string> names_in(const Value& list) {
    for (const auto& item : list.items())
        if (item.kind() != Kind::Text) throw Failure{"certificate names and addresses must be strings"};
    return sprig_texts(list);
}

template <bool kKey>
Value authority(Call& c) {
    return pair_of(new_certificate({.name = c.text(0),
                                    .days = c.integer(1),
                                    .now_ns = c.run.sources->now(),
                                    .key = kKey ? c.text(2) : "",
                                    .authority = true},
                                   nullptr));
}

template <bool kSigned, bool kKey>
Value certificate_for(Call& c) {
    const size_t key = kSigned ? 5 : 4;
    const CertificateRequest request{.name = c.text(0),
                                     .ips = names_in(c[1]),
                                     .dns_names = names_in(c[2]),
                                     .days = c.integer(3),
                                     .now_ns = c.run.sources->now(),
                                     .key = kKey ? c.text(key) : ""};
    if (!kSigned) return pair_of(new_certificate(request, nullptr));
    const auto issuer = certificate_of(c[4]);
    return pair_of(new_certificate(request, &issuer));
}

Value custom_certificate(Call& c) {
    const auto certificate = base64_decode(c.text(0)), key = base64_decode(c.text(1));
    if (!certificate) throw Failure{"unable to decode base64 certificate"};
    if (!key) throw Failure{"unable to decode base64 private key"};
    check_certificate({*certificate, *key});
    return pair_of({*certificate, *key});
}

constexpr Function kSprigSecrets[] = {
    {"sprig_randInt", "ii", random_number},
    {"sprig_shuffle", "s", shuffle},
    {"sprig_bcrypt", "s", [](Call& c) -> Value { return bcrypt(c.text(0)); }},
    {"sprig_htpasswd", "ss", htpasswd},
    {"sprig_derivePassword", "issss", derive_password},
    {"sprig_encryptAES", "ss", encrypt_aes},
    {"sprig_decryptAES", "ss", decrypt_aes},
    {"sprig_genPrivateKey", "s", [](Call& c) -> Value { return new_private_key(c.text(0)); }},
    {"sprig_genCA", "si", authority<false>},
    {"sprig_genCAWithKey", "sis", authority<true>},
    {"sprig_genSelfSignedCert", "sLLi", certificate_for<false, false>},
    {"sprig_genSelfSignedCertWithKey", "sLLis", certificate_for<false, true>},
    {"sprig_genSignedCert", "sLLiv", certificate_for<true, false>},
    {"sprig_genSignedCertWithKey", "sLLivs", certificate_for<true, true>},
    {"sprig_buildCustomCert", "ss", custom_certificate},
};

}  // namespace

FunctionTable sprig_secret_functions() {
    return kSprigSecrets;
}

}  // namespace drover::templates
