// SPDX-License-Identifier: Apache-2.0
// Lets a server sign its own certificate without a leader. Servers whose certificates have all expired reject
// each other, so they cannot elect one.
#pragma once
#include <string>
#include <vector>

#include "server-lite/options.h"

namespace drover::server {

struct IssuedCertificate {
    std::string certificate;  // with the cross-signed CA certificates
    std::string trust_bundle;
};

// Signs `csr` with the encrypted copy of the cluster CA in the data directory. Uses only `config`, `data_dir`
// and `keystore_cipher` of `options`, and works whether or not the server runs. Blocks on the disk and Vault.
Result<IssuedCertificate> issue_own_certificate(const ServerOptions& options, const std::string& csr,
                                                const std::vector<std::string>& hosts,
                                                const std::string& machine_name);

}  // namespace drover::server
