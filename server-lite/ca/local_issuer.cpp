// SPDX-License-Identifier: Apache-2.0
#include "server-lite/ca/local_issuer.h"

#include "base/files.h"
#include "proto/agent/config.pb.h"
#include "server-lite/ca/local_copy.h"
#include "server-lite/ca/stored_ca.h"
#include "tls/cluster_ca.h"
#include "tls/join_token.h"

namespace drover::server {

Result<IssuedCertificate> issue_own_certificate(const ServerOptions& options, const std::string& csr,
                                                const std::vector<std::string>& hosts,
                                                const std::string& machine_name) {
    DROVER_TRY(const auto ca, read_local_ca(options.data_dir));
    DROVER_TRY(const auto keyring, Keyring::read_one(join_path(options.data_dir, "server/keystore"),
                                                     ca.root_key_id(), options.keystore_cipher));
    DROVER_TRY(auto names, tls::agent_certificate_names(tls::kServerRole, options.config->region(), hosts));
    names.push_back(machine_name);
    auto& runtime = options.runtime ? *options.runtime : system_runtime();
    const int64_t now = runtime.unix_now();
    DROVER_TRY(auto chain, issue_chain(ca, *keyring, csr, names, now));
    return IssuedCertificate{std::move(chain), trust_bundle(ca, now)};
}

}  // namespace drover::server
