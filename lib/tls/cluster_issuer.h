// SPDX-License-Identifier: Apache-2.0
// Tells certificates of the cluster CA, which agents renew by themselves, from those that operators provide.
#pragma once
#include "tls/certificate.h"

namespace drover::tls {

inline constexpr std::string_view kClusterCaNamePrefix = "drover cluster CA ";

// Checks only the issuer's name, so it is no substitute for verification.
inline bool issued_by_cluster_ca(const CertificateInfo& certificate) {
    return certificate.issuer_common_name.starts_with(kClusterCaNamePrefix);
}

}  // namespace drover::tls
