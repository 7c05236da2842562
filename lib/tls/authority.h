// SPDX-License-Identifier: Apache-2.0
// A certificate authority, for `drover tls ca create`, `drover tls cert create` and tests.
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
};

class Authority {
 public:
    static Result<Authority> create(const AuthorityOptions& options);
    static Result<Authority> read(std::string_view pem, std::string_view key_pem);

    Certificate pems() const;

    // Issues a certificate that is valid for `days`, backdated by an hour for clock skew. Fails if a host
    // violates the CA's name constraints.
    Result<Certificate> issue(const std::string& common_name, const std::vector<std::string>& hosts,
                              int days) const;

 private:
    Authority(X509Ptr certificate, KeyPtr key) : certificate_(std::move(certificate)), key_(std::move(key)) {}
    X509Ptr certificate_;
    KeyPtr key_;
};

}  // namespace drover::tls
