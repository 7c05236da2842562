// SPDX-License-Identifier: Apache-2.0
// Parses certificates and keys, and describes certificates and verification errors for users.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

struct evp_pkey_st;
struct x509_st;
struct x509_store_ctx_st;

namespace drover::tls {

struct Free {
    void operator()(x509_st* certificate) const;
    void operator()(evp_pkey_st* key) const;
};
using X509Ptr = std::unique_ptr<x509_st, Free>;
using KeyPtr = std::unique_ptr<evp_pkey_st, Free>;

// Returns this thread's first OpenSSL error, which is the root cause, and clears the error queue.
std::string take_error();

// Parses all certificates in order. Fails if there is none.
Result<std::vector<X509Ptr>> read_certificates(std::string_view pem);
Result<KeyPtr> read_key(std::string_view pem);  // never asks for a password

struct CertificateInfo {
    std::string serial;  // decimal
    std::string subject, issuer, common_name, issuer_common_name;
    int64_t expires = 0;  // unix ns
    std::vector<std::string> names, addresses;
    std::vector<std::string> domains;  // a CA's name constraints
    int64_t issued = 0;                // unix ns; 0 if the certificate does not say
};
CertificateInfo certificate_info(x509_st* certificate);

// For a verify callback: clears the error and returns true if it is an expiry that is later than `now_ns`.
bool waive_early_expiry(x509_store_ctx_st* store, int64_t now_ns);

// Describes a verification error (X509_V_ERR_...). A `depth` above 0 means that it concerns an issuer.
std::string describe(int error, x509_st* certificate, int depth);

}  // namespace drover::tls
