// SPDX-License-Identifier: Apache-2.0
// Imports root keys, signing keys and variables. Keys keep their IDs and bytes, so identities that Nomad
// signed stay valid, and Vault and Consul accept the ones that drover signs.
#pragma once
#include "migrate/snapshot/import.h"

namespace drover::migrate {

// Fails unless the active key can be decrypted. Of an older key under a KMS, imports only the public part,
// from `api`. Call it after the allocations are imported.
Status import_root_keys(std::vector<Record>& records, const std::optional<ApiData>& api, Import& to);

// Re-encrypts a variable in drover's format. Call it after import_root_keys().
Status import_variable(Record& record, Import& to);

}  // namespace drover::migrate
