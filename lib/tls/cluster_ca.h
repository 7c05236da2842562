// SPDX-License-Identifier: Apache-2.0
// The names and lifetimes of the cluster CA and the certificates that it issues to agents.
#pragma once
#include "base/clock.h"
#include "tls/authority.h"

namespace drover::tls {

inline constexpr int64_t kDefaultCertificateTtlNs = kHour * 24 * 7;
inline constexpr int64_t kCertificateTtlMinNs = 5 * kSecond, kCertificateTtlMaxNs = kHour * 24 * 365;

Status check_certificate_ttl(int64_t ttl_ns);

// Creates a CA with a unique name that is valid for ten years.
Result<Authority> create_cluster_ca();

// Returns the names for an agent's certificate, ROLE.REGION.nomad first. A server also gets the loopback
// names and `hosts`. A client gets no others, because callers that verify an address would take it for a
// server.
Result<std::vector<std::string>> agent_certificate_names(std::string_view role, const std::string& region,
                                                         const std::vector<std::string>& hosts);

}  // namespace drover::tls
