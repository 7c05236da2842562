// SPDX-License-Identifier: Apache-2.0
#include "template/certificate.h"

#include <memory>

#include <fmt/format.h>
#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/rsa.h>
#include <openssl/x509v3.h>

#include "base/clock.h"
#include "template/limits.h"
#include "template/value.h"

namespace drover::templates {
namespace {

template <auto kFree>
struct Deleter {
    template <class T>
    void operator()(T* object) const {
        kFree(object);
    }
};
using Key = std::unique_ptr<EVP_PKEY, Deleter<EVP_PKEY_free>>;
using BioPtr = std::unique_ptr<BIO, Deleter<BIO_free>>;
using X509Ptr = std::unique_ptr<X509, Deleter<X509_free>>;

void check(bool good, std::string_view what) {
    if (!good) throw Failure{fmt::format("OpenSSL cannot {}", what)};
}

std::string text_of(const BioPtr& bytes) {
    char* data = nullptr;
    const auto size = BIO_get_mem_data(bytes.get(), &data);
    return {data, static_cast<size_t>(size)};
}

BioPtr reader(const std::string& text) {
    return BioPtr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

Key read_key(const std::string& pem) {
    // Limit the key's size, because signing cannot be interrupted and its time grows with the cube of that
    // size.
    if (pem.size() > kPrivateKeyBytesMax)
        throw Failure{"the private key is longer than " + std::to_string(kPrivateKeyBytesMax) + " bytes"};
    // Without a callback, OpenSSL would prompt on the terminal for an encrypted key's password.
    Key key(PEM_read_bio_PrivateKey(
        reader(pem).get(), nullptr, [](char*, int, int, void*) { return -1; }, nullptr));
    if (!key) throw Failure{"the private key cannot be read"};
    return key;
}

X509Ptr read_certificate(const std::string& pem) {
    X509Ptr out(PEM_read_bio_X509(reader(pem).get(), nullptr, nullptr, nullptr));
    if (!out) throw Failure{"the certificate cannot be read"};
    return out;
}

std::string pem_of(const Key& key) {
    const BioPtr out(BIO_new(BIO_s_mem()));
    const bool plain = EVP_PKEY_base_id(key.get()) == EVP_PKEY_ED25519;
    check(plain ? PEM_write_bio_PrivateKey(out.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr)
                : PEM_write_bio_PrivateKey_traditional(out.get(), key.get(), nullptr, nullptr, 0, nullptr,
                                                       nullptr),
          "write the key");
    return text_of(out);
}

void extend(X509* certificate, X509* issuer, int kind, const std::string& value) {
    X509V3_CTX context;
    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
    const std::unique_ptr<X509_EXTENSION, Deleter<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()));
    check(extension && X509_add_ext(certificate, extension.get(), -1), "create the extension: " + value);
}

// Builds the subjectAltName value. Rejects separators, which could inject further entries.
std::string names_of(const CertificateRequest& request) {
    std::string out;
    auto add = [&](std::string_view kind, const std::string& name, std::string_view wrong) {
        if (name.empty() || name.find_first_of(wrong) != name.npos)
            throw Failure{fmt::format("invalid certificate name: \"{}\"", name)};
        out += fmt::format("{}{}:{}", out.empty() ? "" : ",", kind, name);
    };
    for (const auto& ip : request.ips) add("IP", ip, ",;\n");
    for (const auto& name : request.dns_names) add("DNS", name, ",;:\n");
    return out;
}

}  // namespace

std::string new_private_key(const std::string& kind) {
    EVP_PKEY* made = nullptr;
    if (kind.empty() || kind == "rsa")
        made = EVP_RSA_gen(4096);
    else if (kind == "ecdsa")
        made = EVP_EC_gen("P-256");
    else if (kind == "ed25519")
        made = EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519");
    else
        throw Failure{"Unknown type " + kind};
    const Key key(made);
    check(key != nullptr, "generate a key");
    return pem_of(key);
}

Certificate new_certificate(const CertificateRequest& request, const Certificate* issuer) {
    const auto key = request.key.empty() ? Key(EVP_RSA_gen(2048)) : read_key(request.key);
    check(key != nullptr, "generate a key");
    const X509Ptr out(X509_new());
    const auto parent = issuer ? read_certificate(issuer->certificate) : X509Ptr();
    const auto parent_key = issuer ? read_key(issuer->key) : Key();
    unsigned char serial[16];
    check(out && RAND_bytes(serial, sizeof serial) == 1, "create a certificate");
    serial[0] &= 0x7F;
    const std::unique_ptr<BIGNUM, Deleter<BN_free>> number(BN_bin2bn(serial, sizeof serial, nullptr));
    BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(out.get()));
    X509_set_version(out.get(), 2);
    const time_t now = request.now_ns / kSecond;
    constexpr int64_t kDaysMax = 365'000;
    if (request.days < 0 || request.days > kDaysMax)
        throw Failure{fmt::format("{} days are out of range", request.days)};
    ASN1_TIME_set(X509_getm_notBefore(out.get()), now);
    ASN1_TIME_set(X509_getm_notAfter(out.get()), now + request.days * 86400);
    auto* name = X509_get_subject_name(out.get());
    check(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8,
                                     reinterpret_cast<const unsigned char*>(request.name.data()),
                                     static_cast<int>(request.name.size()), -1, 0),
          "use the name \"" + request.name + "\"");
    X509_set_issuer_name(out.get(), parent ? X509_get_subject_name(parent.get()) : name);
    X509_set_pubkey(out.get(), key.get());
    auto* signer = parent ? parent.get() : out.get();
    extend(out.get(), signer, NID_key_usage,
           request.authority ? "critical,digitalSignature,keyEncipherment,keyCertSign"
                             : "critical,digitalSignature,keyEncipherment");
    extend(out.get(), signer, NID_ext_key_usage, "serverAuth,clientAuth");
    extend(out.get(), signer, NID_basic_constraints,
           request.authority ? "critical,CA:TRUE" : "critical,CA:FALSE");
    if (const auto names = names_of(request); !names.empty())
        extend(out.get(), signer, NID_subject_alt_name, names);
    auto* signing = parent_key ? parent_key.get() : key.get();
    const bool own_digest = EVP_PKEY_base_id(signing) == EVP_PKEY_ED25519;
    check(X509_sign(out.get(), signing, own_digest ? nullptr : EVP_sha256()) > 0, "sign the certificate");
    const BioPtr text(BIO_new(BIO_s_mem()));
    check(PEM_write_bio_X509(text.get(), out.get()), "write the certificate");
    return {text_of(text), pem_of(key)};
}

void check_certificate(const Certificate& certificate) {
    read_certificate(certificate.certificate);
    read_key(certificate.key);
}

}  // namespace drover::templates
