// SPDX-License-Identifier: Apache-2.0
#include "tls/expiry.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <optional>

#include "base/clock.h"
#include "tls/cluster_issuer.h"

namespace drover::tls {
namespace {

constexpr int64_t kSecondsPerDay = 86'400;
constexpr int64_t kCertificateWarningDaysMax = 30, kCaWarningDaysMax = 90;
// Automatic renewal usually happens by two thirds of the lifetime, so the last quarter means that it failed.
constexpr int64_t kWarningDivisor = 4;

Expiry expiry_of(X509* certificate, bool is_ca) {
    const auto info = certificate_info(certificate);
    const bool from_cluster_ca = issued_by_cluster_ca(info);
    int days = 0, seconds = 0;
    ASN1_TIME_diff(&days, &seconds, X509_get0_notBefore(certificate), X509_get0_notAfter(certificate));
    int64_t lifetime_s = days * kSecondsPerDay + seconds;
    // The cluster CA backdates its certificates: by an hour if they do not say when they were issued.
    if (from_cluster_ca)
        lifetime_s =
            info.issued != 0 ? info.expires / kSecond - info.issued / kSecond : lifetime_s - kHour / kSecond;
    const int64_t max_s = (is_ca ? kCaWarningDaysMax : kCertificateWarningDaysMax) * kSecondsPerDay;
    return {.is_ca = is_ca,
            .from_cluster_ca = from_cluster_ca,
            .name = info.common_name,
            .expires = info.expires,
            .warning_ns = std::clamp<int64_t>(lifetime_s / kWarningDivisor, 0, max_s) * kSecond};
}

// Returns the issuer that is valid longest, or null. Checks signatures, since successive CAs often share a
// name.
X509* find_issuer(X509* certificate, const std::vector<X509Ptr>& candidates) {
    X509* best = nullptr;
    for (const auto& candidate : candidates) {
        X509* issuer = candidate.get();
        if (X509_check_issued(issuer, certificate) != X509_V_OK ||
            X509_verify(certificate, X509_get0_pubkey(issuer)) != 1)
            continue;
        if (!best || ASN1_TIME_compare(X509_get0_notAfter(issuer), X509_get0_notAfter(best)) > 0)
            best = issuer;
    }
    ERR_clear_error();
    return best;
}

}  // namespace

std::string_view Expiry::fix() const {
    if (from_cluster_ca)
        return is_ca ? "Run `drover cluster ca rotate`."
                     : "The agent renews it while it runs and reaches a server. Check its log for renewal "
                       "errors.";
    return is_ca ? "Add a new CA to every agent's ca_file, then replace all certificates "
                   "(docs/operating/tls.md)."
                 : "Replace it, for example with `drover tls cert create -force`, and reload the agent.";
}

std::vector<Expiry> expiries(const Identity::Pems& pems) {
    const auto chain = read_certificates(pems.certificate), trusted = read_certificates(pems.ca);
    if (!chain || !trusted) return {};
    X509* current = chain->front().get();
    std::vector<Expiry> found = {expiry_of(current, false)};
    std::optional<Expiry> earliest;
    for (size_t depth = 0; depth < chain->size(); ++depth) {
        X509* anchor = find_issuer(current, *trusted);
        current = anchor ? anchor : find_issuer(current, *chain);
        if (!current) break;
        if (auto ca = expiry_of(current, true); !earliest || ca.expires < earliest->expires)
            earliest = std::move(ca);
        if (anchor) break;
    }
    if (earliest) found.push_back(std::move(*earliest));
    return found;
}

}  // namespace drover::tls
