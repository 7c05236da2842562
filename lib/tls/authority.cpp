// SPDX-License-Identifier: Apache-2.0
#include "tls/authority.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <array>

#include "base/clock.h"
#include "base/hex.h"
#include "base/strings.h"

namespace drover::tls {
namespace {

constexpr int kSerialBits = 127;  // size of a random serial number; 127 bits keep it positive and unique
constexpr long kHourS = 3600;
constexpr long kDayS = 24 * kHourS;
constexpr size_t kCsrBytesMax = 8192;

Error failed(std::string_view what) {
    return make_error(Code::InvalidArgument, "{}: {}", what, take_error());
}

template <class Write>
std::string pem_of(Write write) {
    BIO* out = BIO_new(BIO_s_mem());
    DROVER_ASSERT(write(out) == 1);
    char* bytes = nullptr;
    const long size = BIO_get_mem_data(out, &bytes);
    std::string text(bytes, static_cast<size_t>(size));
    OPENSSL_cleanse(bytes, static_cast<size_t>(size));
    BIO_free(out);
    return text;
}

std::string certificate_pem(X509* certificate) {
    return pem_of([&](BIO* to) { return PEM_write_bio_X509(to, certificate); });
}

std::string private_key_pem(EVP_PKEY* key) {
    return pem_of(
        [&](BIO* to) { return PEM_write_bio_PrivateKey(to, key, nullptr, nullptr, 0, nullptr, nullptr); });
}

Certificate pems_of(X509* certificate, EVP_PKEY* key) {
    return {certificate_pem(certificate), private_key_pem(key)};
}

using CsrPtr = std::unique_ptr<X509_REQ, decltype(&X509_REQ_free)>;

// Returns the public key of a CSR, after verifying that the requester holds the private key.
Result<KeyPtr> requested_key(std::string_view pem) {
    if (pem.empty() || pem.size() > kCsrBytesMax)
        return make_error(Code::InvalidArgument, "the CSR has {} bytes, expected 1 to {}", pem.size(),
                          kCsrBytesMax);
    BIO* in = BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()));
    const auto no_password = [](char*, int, int, void*) { return -1; };
    const CsrPtr request(PEM_read_bio_X509_REQ(in, nullptr, no_password, nullptr), X509_REQ_free);
    BIO_free(in);
    KeyPtr key(request ? X509_REQ_get_pubkey(request.get()) : nullptr);
    if (!key) return failed("read the CSR");
    std::array<char, 64> curve{};
    EVP_PKEY_get_group_name(key.get(), curve.data(), curve.size(), nullptr);
    ERR_clear_error();
    if (std::string_view(curve.data()) != SN_X9_62_prime256v1)
        return Error(Code::InvalidArgument, "the CSR has an unsupported key: expected ECDSA P-256");
    if (X509_REQ_verify(request.get(), key.get()) != 1) return failed("verify the CSR's signature");
    return key;
}

Status extend(X509* certificate, X509* issuer, int kind, const std::string& value) {
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
    X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
    if (!extension) return failed(value);
    X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return {};
}

X509Ptr begin(EVP_PKEY* key, long from_s, long until_s) {
    X509Ptr made(X509_new());
    X509_set_version(made.get(), X509_VERSION_3);
    BIGNUM* serial = BN_new();
    DROVER_ASSERT(BN_rand(serial, kSerialBits, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1);
    BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(made.get()));
    BN_free(serial);
    X509_gmtime_adj(X509_getm_notBefore(made.get()), from_s);
    X509_gmtime_adj(X509_getm_notAfter(made.get()), until_s);
    X509_set_pubkey(made.get(), key);
    return made;
}

// Records when the certificate was issued, as the start of its privateKeyUsagePeriod.
Status set_issue_time(X509* certificate, int64_t now_ns) {
    PKEY_USAGE_PERIOD period{ASN1_GENERALIZEDTIME_set(nullptr, now_ns / kSecond), nullptr};
    const int added =
        X509_add1_ext_i2d(certificate, NID_private_key_usage_period, &period, 0, X509V3_ADD_DEFAULT);
    ASN1_GENERALIZEDTIME_free(period.notBefore);
    if (added != 1) return failed("set a certificate's issue time");
    return {};
}

Status name(X509* certificate, const std::string& field, const std::string& value) {
    if (value.empty()) return {};
    const auto* bytes = reinterpret_cast<const unsigned char*>(value.data());
    if (X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), field.c_str(), MBSTRING_UTF8, bytes,
                                   static_cast<int>(value.size()), -1, 0) != 1)
        return failed(fmt::format("{} \"{}\"", field, value));
    return {};
}

bool is_address(const std::string& host) {
    ASN1_OCTET_STRING* address = a2i_IPADDRESS(host.c_str());
    ASN1_OCTET_STRING_free(address);
    ERR_clear_error();
    return address != nullptr;
}

// Formats host names as a list in OpenSSL's configuration syntax.
Result<std::string> list_of(std::string_view prefix, const std::vector<std::string>& hosts) {
    std::vector<std::string> out;
    for (const auto& host : hosts) {
        if (host.empty() || host.find_first_of(", ;\n") != host.npos)
            return make_error(Code::InvalidArgument, "\"{}\" is not a valid host name", host);
        out.push_back(fmt::format("{}{}:{}", prefix, is_address(host) ? "IP" : "DNS", host));
    }
    return join(out, ",");
}

}  // namespace

Result<SigningRequest> create_signing_request() {
    const KeyPtr key(EVP_EC_gen("P-256"));
    const CsrPtr request(X509_REQ_new(), X509_REQ_free);
    if (!key || X509_REQ_set_pubkey(request.get(), key.get()) != 1 ||
        X509_REQ_sign(request.get(), key.get(), EVP_sha256()) == 0)
        return failed("create a CSR");
    return SigningRequest{pem_of([&](BIO* to) { return PEM_write_bio_X509_REQ(to, request.get()); }),
                          private_key_pem(key.get())};
}

Result<std::string> fingerprint(std::string_view pem) {
    DROVER_TRY(const auto certificates, read_certificates(pem));
    if (trim(pem) != trim(certificate_pem(certificates.front().get())))
        return Error(Code::InvalidArgument, "expected one PEM certificate and nothing else");
    std::string digest(SHA256_DIGEST_LENGTH, '\0');
    if (X509_digest(certificates.front().get(), EVP_sha256(), reinterpret_cast<unsigned char*>(digest.data()),
                    nullptr) != 1)
        return failed("hash a certificate");
    return hex(digest);
}

Result<Authority> Authority::create(const AuthorityOptions& options) {
    KeyPtr key(EVP_EC_gen("P-256"));
    if (!key) return failed("generate a key");
    auto made = begin(key.get(), -kBackdateSeconds, options.days * kDayS);
    if (options.valid_from_epoch) ASN1_TIME_set(X509_getm_notBefore(made.get()), 0);
    for (const auto& [field, value] : options.subject) DROVER_CHECK(name(made.get(), field, value));
    X509_set_issuer_name(made.get(), X509_get_subject_name(made.get()));
    DROVER_CHECK(extend(made.get(), made.get(), NID_basic_constraints, "critical,CA:TRUE"));
    DROVER_CHECK(
        extend(made.get(), made.get(), NID_key_usage, "critical,keyCertSign,cRLSign,digitalSignature"));
    DROVER_CHECK(extend(made.get(), made.get(), NID_subject_key_identifier, "hash"));
    if (!options.domains.empty()) {
        DROVER_TRY(const auto domains, list_of("permitted;", options.domains));
        DROVER_CHECK(extend(made.get(), made.get(), NID_name_constraints, "critical," + domains));
    }
    if (X509_sign(made.get(), key.get(), EVP_sha256()) == 0) return failed("sign a certificate");
    return Authority(std::move(made), std::move(key));
}

Result<Authority> Authority::read(std::string_view pem, std::string_view key_pem) {
    DROVER_TRY(auto certificates, read_certificates(pem).context("CA certificate"));
    DROVER_TRY(auto key, read_key(key_pem).context("CA key"));
    if (X509_check_private_key(certificates.front().get(), key.get()) != 1) {
        ERR_clear_error();
        return Error(Code::InvalidArgument, "the key does not match the CA certificate");
    }
    if (X509_check_ca(certificates.front().get()) == 0)
        return make_error(Code::InvalidArgument, "{} is not a CA: its certificate may not sign others",
                          certificate_info(certificates.front().get()).subject);
    return Authority(std::move(certificates.front()), std::move(key));
}

Certificate Authority::pems() const {
    return pems_of(certificate_.get(), key_.get());
}

Result<Certificate> Authority::issue(const std::string& common_name, const std::vector<std::string>& hosts,
                                     int days) const {
    const KeyPtr key(EVP_EC_gen("P-256"));
    if (!key) return failed("generate a key");
    // Negative `days` give an expired certificate, for tests.
    auto made = begin(key.get(), std::min(days, 0) * kDayS - kBackdateSeconds, days * kDayS);
    DROVER_CHECK(sign_leaf(made, common_name, hosts));
    return pems_of(made.get(), key.get());
}

Result<std::string> Authority::sign(std::string_view csr_pem, const std::vector<std::string>& names,
                                    int64_t now_ns, int64_t ttl_ns, ValidFrom from) const {
    DROVER_ASSERT(!names.empty());
    DROVER_TRY(const auto key, requested_key(csr_pem));
    const auto made = begin(key.get(), 0, 0);
    DROVER_CHECK(set_issue_time(made.get(), now_ns));
    if (from == ValidFrom::Authority)
        X509_set1_notBefore(made.get(), X509_get0_notBefore(certificate_.get()));
    else
        ASN1_TIME_set(X509_getm_notBefore(made.get()), now_ns / kSecond - kBackdateSeconds);
    ASN1_TIME_set(X509_getm_notAfter(made.get()), (now_ns + ttl_ns) / kSecond);
    DROVER_CHECK(sign_leaf(made, names.front(), names));
    return certificate_pem(made.get());
}

Result<std::string> Authority::cross_sign(const Authority& next) const {
    const X509Ptr made(X509_dup(next.certificate_.get()));
    if (!made) return failed("copy a certificate");
    X509_set_issuer_name(made.get(), X509_get_subject_name(certificate_.get()));
    DROVER_CHECK(extend(made.get(), certificate_.get(), NID_authority_key_identifier, "keyid,issuer"));
    if (X509_sign(made.get(), key_.get(), EVP_sha256()) == 0) return failed("sign a certificate");
    return certificate_pem(made.get());
}

Status Authority::sign_leaf(const X509Ptr& made, const std::string& common_name,
                            const std::vector<std::string>& hosts) const {
    DROVER_CHECK(name(made.get(), "CN", common_name));
    X509_set_issuer_name(made.get(), X509_get_subject_name(certificate_.get()));
    DROVER_CHECK(extend(made.get(), certificate_.get(), NID_basic_constraints, "critical,CA:FALSE"));
    DROVER_CHECK(
        extend(made.get(), certificate_.get(), NID_key_usage, "critical,digitalSignature,keyEncipherment"));
    DROVER_CHECK(extend(made.get(), certificate_.get(), NID_ext_key_usage, "serverAuth,clientAuth"));
    DROVER_CHECK(extend(made.get(), certificate_.get(), NID_subject_key_identifier, "hash"));
    DROVER_CHECK(extend(made.get(), certificate_.get(), NID_authority_key_identifier, "keyid,issuer"));
    DROVER_TRY(const auto names, list_of("", hosts));
    DROVER_CHECK(extend(made.get(), certificate_.get(), NID_subject_alt_name, names));
    if (X509_sign(made.get(), key_.get(), EVP_sha256()) == 0) return failed("sign a certificate");
    X509_check_purpose(made.get(), -1, 0);  // makes OpenSSL cache the extensions for the check below
    NAME_CONSTRAINTS* allowed = static_cast<NAME_CONSTRAINTS*>(
        X509_get_ext_d2i(certificate_.get(), NID_name_constraints, nullptr, nullptr));
    const int refused = allowed ? NAME_CONSTRAINTS_check(made.get(), allowed) : X509_V_OK;
    NAME_CONSTRAINTS_free(allowed);
    if (refused != X509_V_OK)
        return make_error(Code::InvalidArgument, "the CA's name constraints permit only {}, not {}",
                          join(certificate_info(certificate_.get()).domains, ", "), join(hosts, ", "));
    return {};
}

}  // namespace drover::tls
