// SPDX-License-Identifier: Apache-2.0
// A certificate authority, for the cluster CA, the `drover tls` commands and tests.
#pragma once
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "tls/certificate.h"

namespace drover::tls {

struct Certificate {
    std::string pem;
    std::string key_pem;
};

struct AuthorityOptions {
    // Subject fields by their OpenSSL names: {"CN", "Nomad Agent CA"}. Empty values are omitted.
    std::vector<std::pair<std::string, std::string>> subject;
    int days = 1825;
    std::vector<std::string> domains;  // name constraints; empty permits all domains
    bool valid_from_epoch = false;     // makes the CA valid for clocks that are behind by any amount
};

// Certificates are valid from this long before they are issued, to allow for clock skew.
inline constexpr int64_t kBackdateSeconds = 3600;

// The start of a certificate's validity. With `Authority` it is that of the CA, whatever the issuer's clock
// says.
enum class ValidFrom { Authority, Issuance };

struct SigningRequest {
    std::string pem;
    std::string key_pem;
};
// Generates a P-256 key and a certificate signing request (CSR) for it.
Result<SigningRequest> create_signing_request();

// Returns the SHA-256 digest, in hexadecimal, of the certificate in `pem`. Fails if there are several, so
// that a matching digest vouches for the whole text.
Result<std::string> fingerprint(std::string_view pem);

class Authority {
 public:
    static Result<Authority> create(const AuthorityOptions& options);
    static Result<Authority> read(std::string_view pem, std::string_view key_pem);

    Certificate pems() const;

    // Issues a certificate that is valid for `days`, backdated by an hour for clock skew. Fails if a host
    // violates the CA's name constraints.
    Result<Certificate> issue(const std::string& common_name, const std::vector<std::string>& hosts,
                              int days) const;

    // Issues a certificate for the key in a CSR, and ignores the rest of the CSR. The first of `names` is
    // also the common name. `now_ns` is Unix time.
    Result<std::string> sign(std::string_view csr_pem, const std::vector<std::string>& names, int64_t now_ns,
                             int64_t ttl_ns, ValidFrom from = ValidFrom::Authority) const;
    // Issues a CA certificate with the name and key of `next`, so that its certificates also chain to this
    // CA.
    Result<std::string> cross_sign(const Authority& next) const;

 private:
    Status sign_leaf(const X509Ptr& made, const std::string& common_name,
                     const std::vector<std::string>& hosts) const;

    Authority(X509Ptr certificate, KeyPtr key) : certificate_(std::move(certificate)), key_(std::move(key)) {}
    X509Ptr certificate_;
    KeyPtr key_;
};

}  // namespace drover::tls
