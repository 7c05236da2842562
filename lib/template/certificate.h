// SPDX-License-Identifier: Apache-2.0
// Generates private keys and X.509 certificates in PEM format, for the sprig_gen* functions.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

namespace drover::templates {

struct Certificate {
    std::string certificate;
    std::string key;
};

// Generates a private key in PEM format. `kind` is "rsa" (4096 bits), "ecdsa" (P-256) or "ed25519". Throws
// Failure on error.
std::string new_private_key(const std::string& kind);

struct CertificateRequest {
    std::string name;
    std::vector<std::string> ips;
    std::vector<std::string> dns_names;
    int64_t days = 0;
    int64_t now_ns = 0;
    std::string key;  // if empty, a 2048-bit RSA key is generated
    bool authority = false;
};
// Generates a certificate signed by `issuer`, or a self-signed one if `issuer` is null. Throws Failure on
// error.
Certificate new_certificate(const CertificateRequest& request, const Certificate* issuer);

// Throws Failure if the certificate or its key cannot be parsed.
void check_certificate(const Certificate& certificate);

}  // namespace drover::templates
