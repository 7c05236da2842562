// SPDX-License-Identifier: Apache-2.0
#include "tls/renewal.h"

#include <algorithm>

#include "base/clock.h"
#include "tls/certificate.h"

namespace drover::tls {
namespace {

constexpr int64_t kFallbackBeforeExpiryNs = 5 * kMinute;

// Returns the agent's certificate, followed by the cross-signed CAs from newest to oldest.
std::vector<CertificateInfo> own_chain(const Identity& identity) {
    const auto certificates = read_certificates(identity.pems()->certificate);
    DROVER_ASSERT(certificates.has_value());  // the identity has parsed them before
    std::vector<CertificateInfo> chain;
    for (const auto& certificate : *certificates) chain.push_back(certificate_info(certificate.get()));
    return chain;
}

}  // namespace

int64_t usable_ns(const Identity& identity) {
    if (!identity.check(identity.pems()->certificate)) return 0;
    const auto own = own_chain(identity).front();
    return std::max<int64_t>(own.expires - std::max(own.issued, identity.expiry_clock()), 0);
}

Status check_replacement(const Identity& current, const Identity& next) {
    DROVER_CHECK(next.check(next.pems()->certificate));
    const auto offered = own_chain(next).front();
    const int64_t now = current.expiry_clock(), left = offered.expires - now;
    if (offered.issued == 0 || left >= now - offered.issued || left >= usable_ns(current)) return {};
    return make_error(Code::Unavailable,
                      "the certificate was issued on {}, but it is {} here: compare the clocks of this "
                      "machine and the leader",
                      format_rfc3339(offered.issued), format_rfc3339(now));
}

bool is_better_fallback(const Identity& current, const Identity& next) {
    if (!check_replacement(current, next)) return false;
    const auto own = own_chain(current).front();
    const auto offered = own_chain(next);
    const bool same_ca = offered.front().issuer == own.issuer;
    // Keep a trust bundle that is newer than the certificate, such as one that an operator has copied here.
    if (same_ca && !current.check(next.pems()->certificate)) return false;
    if (usable_ns(current) == 0) return true;
    if (same_ca)
        return own.expires - unix_now() < kFallbackBeforeExpiryNs && offered.front().expires > own.expires;
    return std::any_of(offered.begin(), offered.end(),
                       [&](const auto& link) { return link.issuer == own.issuer; });
}

}  // namespace drover::tls
