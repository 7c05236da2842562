// SPDX-License-Identifier: Apache-2.0
#include "rpc/certificate_watch.h"

#include "base/strings.h"

namespace drover::ports {

ExpiringCertificates CertificateWatch::expiring(int64_t now) {
    ExpiringCertificates found;
    if (!identity_) return found;
    const std::lock_guard lock(mutex_);
    if (auto pems = identity_->pems(); pems != parsed_) {
        expiries_ = tls::expiries(*pems);
        parsed_ = std::move(pems);
    }
    for (const auto& expiry : expiries_) {
        if (!expiry.needs_warning(now)) continue;
        auto& certificate = *found.Add();
        certificate.set_name(valid_utf8(expiry.name));
        certificate.set_expires(expiry.expires);
        certificate.set_is_ca(expiry.is_ca);
        certificate.set_from_cluster_ca(expiry.from_cluster_ca);
    }
    return found;
}

}  // namespace drover::ports
