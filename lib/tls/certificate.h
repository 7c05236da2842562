// SPDX-License-Identifier: Apache-2.0
// Certificates in words, for whoever has to find out why one was refused. Used by the other files here, by
// lib/http, and by `drover tls cert info`.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

struct evp_pkey_st;
struct x509_st;

namespace drover::tls {

struct Free {
    void operator()(x509_st* certificate) const;
    void operator()(evp_pkey_st* key) const;
};
using X509Ptr = std::unique_ptr<x509_st, Free>;
using KeyPtr = std::unique_ptr<evp_pkey_st, Free>;

// The first of OpenSSL's errors of this thread, which is the cause of the others; none is left.
std::string take_error();

// All that the text has, in its order; an error when there is none.
Result<std::vector<X509Ptr>> read_certificates(std::string_view pem);
Result<KeyPtr> read_key(std::string_view pem);  // never asks for a password

struct CertificateInfo {
    std::string serial;  // decimal
    std::string subject, issuer, common_name, issuer_common_name;
    int64_t expires = 0;  // unix ns
    std::vector<std::string> names, addresses;
    std::vector<std::string> domains;  // of an authority that may certify no others
};
CertificateInfo certificate_info(x509_st* certificate);

// What verification has found (X509_V_ERR_...) with a certificate, or with one of its issuers (`depth`).
std::string describe(int error, x509_st* certificate, int depth);

}  // namespace drover::tls
