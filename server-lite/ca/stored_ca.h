// SPDX-License-Identifier: Apache-2.0
// Reads and builds the stored form of the cluster CA (docs/decisions/0023). Times are Unix nanoseconds.
#pragma once
#include "proto/raft/cluster_ca.pb.h"
#include "server-lite/keyring/keyring.h"
#include "tls/authority.h"

namespace drover::server {

// Whether `ca` is or succeeds the CA with this fingerprint.
bool descends_from(const cmd::StoredCA& ca, std::string_view fingerprint);
// Returns the certificates of the CAs that are not retired, the active one first.
std::string trust_bundle(const cmd::StoredCA& ca, int64_t now);

Result<tls::Authority> decrypt_ca(const cmd::StoredCA& ca, const Keyring& keyring);
// Stores the private key of `active`, which must be the first authority of `ca`.
Status encrypt_ca(cmd::StoredCA& ca, const tls::Authority& active, const Keyring& keyring,
                  const std::string& root_key_id);

// Both return a CA without its private key: call encrypt_ca() next.
Result<cmd::StoredCA> first_ca(const tls::Authority& authority, int64_t certificate_ttl_ns, int64_t now);
Result<cmd::StoredCA> rotated_ca(const cmd::StoredCA& ca, const Keyring& keyring, const tls::Authority& next,
                                 int64_t certificate_ttl_ns, int64_t now);

// Signs `csr`, and returns the certificate followed by the cross-signed CA certificates.
Result<std::string> issue_chain(const cmd::StoredCA& ca, const Keyring& keyring, std::string_view csr,
                                const std::vector<std::string>& names, int64_t now,
                                tls::ValidFrom from = tls::ValidFrom::Authority);

}  // namespace drover::server
