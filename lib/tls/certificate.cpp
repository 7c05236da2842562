// SPDX-License-Identifier: Apache-2.0
#include "tls/certificate.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <ctime>

#include "base/clock.h"
#include "base/strings.h"

namespace drover::tls {
namespace {

constexpr size_t kNamesShown = 5;  // max certificate names listed in an error message

std::string text_of(const X509_NAME* name) {
    BIO* out = BIO_new(BIO_s_mem());
    X509_NAME_print_ex(out, name, 0, XN_FLAG_ONELINE & ~ASN1_STRFLGS_ESC_MSB);
    char* bytes = nullptr;
    const long size = BIO_get_mem_data(out, &bytes);
    std::string text(bytes, static_cast<size_t>(std::max(0L, size)));
    BIO_free(out);
    return text;
}

std::string text_of(const ASN1_STRING* text) {
    return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
            static_cast<size_t>(ASN1_STRING_length(text))};
}

std::string common_name(const X509_NAME* name) {
    const int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
    return at < 0 ? "" : text_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
}

int64_t time_of(const ASN1_TIME* time) {
    std::tm parts{};
    if (!time || ASN1_TIME_to_tm(time, &parts) != 1) return 0;
    const auto seconds = to_unix_seconds(
        {parts.tm_year + 1900, parts.tm_mon + 1, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec});
    // Clamp the time, because a certificate can be valid until the year 9999, which overflows int64
    // nanoseconds.
    constexpr int64_t kSecondsMax = INT64_MAX / kSecond;
    return std::clamp(seconds.value_or(0), -kSecondsMax, kSecondsMax) * kSecond;
}

int64_t issue_time(X509* certificate) {
    auto* period = static_cast<PKEY_USAGE_PERIOD*>(
        X509_get_ext_d2i(certificate, NID_private_key_usage_period, nullptr, nullptr));
    const int64_t time = period ? time_of(period->notBefore) : 0;
    PKEY_USAGE_PERIOD_free(period);
    return time;
}

std::string ip_text(const ASN1_OCTET_STRING* address) {
    char text[INET6_ADDRSTRLEN] = "?";
    const int size = ASN1_STRING_length(address);
    if (size == 4 || size == 16)
        ::inet_ntop(size == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(address), text, sizeof text);
    return text;
}

std::string serial_of(X509* certificate) {
    BIGNUM* number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), nullptr);
    char* digits = number ? BN_bn2dec(number) : nullptr;
    std::string text = digits ? digits : "?";
    OPENSSL_free(digits);
    BN_free(number);
    return text;
}

std::vector<std::string> permitted(X509* certificate) {
    std::vector<std::string> out;
    auto* constraints =
        static_cast<NAME_CONSTRAINTS*>(X509_get_ext_d2i(certificate, NID_name_constraints, nullptr, nullptr));
    if (!constraints) return out;
    for (int i = 0; i < sk_GENERAL_SUBTREE_num(constraints->permittedSubtrees); ++i)
        if (const auto* base = sk_GENERAL_SUBTREE_value(constraints->permittedSubtrees, i)->base;
            base->type == GEN_DNS)
            out.push_back(text_of(base->d.dNSName));
    NAME_CONSTRAINTS_free(constraints);
    return out;
}

std::string hosts_of(X509* certificate) {
    const auto info = certificate_info(certificate);
    std::vector<std::string> out = info.names;
    out.insert(out.end(), info.addresses.begin(), info.addresses.end());
    if (out.empty()) return "no host";
    if (out.size() > kNamesShown) {
        out.resize(kNamesShown);
        out.emplace_back("others");
    }
    return join(out, ", ");
}

}  // namespace

void Free::operator()(x509_st* certificate) const {
    X509_free(certificate);
}

void Free::operator()(evp_pkey_st* key) const {
    EVP_PKEY_free(key);
}

std::string take_error() {
    const unsigned long code = ERR_peek_error();
    const char* reason =
        ERR_SYSTEM_ERROR(code) ? std::strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    std::string text = reason ? reason : "unknown error";
    ERR_clear_error();
    return text;
}

Result<std::vector<X509Ptr>> read_certificates(std::string_view pem) {
    ERR_clear_error();
    std::vector<X509Ptr> out;
    BIO* in = BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()));
    while (X509* next = PEM_read_bio_X509(in, nullptr, nullptr, nullptr)) out.emplace_back(next);
    BIO_free(in);
    const bool end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    if (out.empty() && end) {
        ERR_clear_error();
        return Error(Code::InvalidArgument, "no certificate (expected PEM: -----BEGIN CERTIFICATE-----)");
    }
    if (!end) return Error(Code::InvalidArgument, take_error());
    ERR_clear_error();
    return out;
}

Result<KeyPtr> read_key(std::string_view pem) {
    ERR_clear_error();
    BIO* in = BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()));
    KeyPtr key(PEM_read_bio_PrivateKey(
        in, nullptr, [](char*, int, int, void*) { return -1; }, nullptr));
    BIO_free(in);
    if (!key) return Error(Code::InvalidArgument, take_error());
    return key;
}

CertificateInfo certificate_info(x509_st* certificate) {
    CertificateInfo out;
    const auto* subject = X509_get_subject_name(certificate);
    const auto* issuer = X509_get_issuer_name(certificate);
    out.serial = serial_of(certificate);
    out.subject = text_of(subject);
    out.issuer = text_of(issuer);
    out.common_name = common_name(subject);
    out.issuer_common_name = common_name(issuer);
    out.expires = time_of(X509_get0_notAfter(certificate));
    out.issued = issue_time(certificate);
    out.domains = permitted(certificate);
    auto* names =
        static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
    for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
        const GENERAL_NAME* name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_DNS) out.names.push_back(text_of(name->d.dNSName));
        if (name->type == GEN_IPADD) out.addresses.push_back(ip_text(name->d.iPAddress));
    }
    GENERAL_NAMES_free(names);
    return out;
}

bool waive_early_expiry(x509_store_ctx_st* store, int64_t now_ns) {
    if (X509_STORE_CTX_get_error(store) != X509_V_ERR_CERT_HAS_EXPIRED ||
        time_of(X509_get0_notAfter(X509_STORE_CTX_get_current_cert(store))) <= now_ns)
        return false;
    X509_STORE_CTX_set_error(store, X509_V_OK);
    return true;
}

std::string describe(int error, x509_st* certificate, int depth) {
    const std::string whose =
        depth > 0 && certificate
            ? fmt::format(" of its issuer ({})", text_of(X509_get_subject_name(certificate)))
            : "";
    switch (error) {
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return fmt::format("the certificate{} expired on {}", whose,
                               format_rfc3339(time_of(X509_get0_notAfter(certificate))));
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return fmt::format("the certificate{} is not valid until {}", whose,
                               format_rfc3339(time_of(X509_get0_notBefore(certificate))));
        case X509_V_ERR_HOSTNAME_MISMATCH:
        case X509_V_ERR_IP_ADDRESS_MISMATCH:
            return fmt::format("the certificate is for {}", hosts_of(certificate));
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
            return fmt::format("the certificate was signed by an unknown authority ({})",
                               certificate ? text_of(X509_get_issuer_name(certificate)) : "?");
        default:
            return fmt::format("the certificate{} was refused: {}", whose,
                               X509_verify_cert_error_string(error));
    }
}

}  // namespace drover::tls
