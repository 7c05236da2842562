// SPDX-License-Identifier: Apache-2.0
// Authorizes the use of a storage system's volume and snapshot IDs. All namespaces share the CSI plugins, so
// an external volume ID belongs to the namespaces that have registered it. A snapshot belongs to the same
// namespaces as its source volume.
#pragma once
#include <functional>
#include <set>
#include <string>

#include "server-lite/auth/token_resolver.h"
#include "server-lite/leader/csi_calls.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

struct CsiDependencies {
    Replica& replica;
    TokenResolver& resolver;
    DutyRef<CsiCalls> current_calls;
};

// Returns the plugin's external IDs that are registered only in namespaces where the token cannot list
// volumes.
Result<std::set<std::string>> hidden_external_ids(const CsiDependencies& deps, const std::string& token,
                                                  const std::string& plugin_id);

// Fails unless the token may write volumes in every namespace that has registered the ID.
Status authorize_external_id(const CsiDependencies& deps, const std::string& token,
                             const std::string& plugin_id, const std::string& external_id);

// Asks the plugin for the snapshot's source volume, and authorizes that volume like authorize_external_id().
// If the plugin reports no source, the token needs write access to all of the plugin's volumes. Calls `done`
// once, possibly before returning.
void authorize_csi_snapshot(const CsiDependencies& deps, const std::string& token,
                            const std::string& plugin_id, const std::string& snapshot_id,
                            const google::protobuf::Map<std::string, std::string>& secrets,
                            std::function<void(Status)> done);

}  // namespace drover::server
