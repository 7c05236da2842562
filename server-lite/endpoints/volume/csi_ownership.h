// SPDX-License-Identifier: Apache-2.0
// Authorizes the use of a storage system's IDs. Plugins are shared, so an external volume ID belongs to the
// namespaces that have registered it, and a snapshot to those of its source volume.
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

// Like authorize_external_id(), for a snapshot's source volume, which it gets from the plugin. If the plugin
// does not report one, the token needs the capability for all of the plugin's volumes. Calls `done` once,
// possibly before returning.
void authorize_csi_snapshot(const CsiDependencies& deps, const std::string& token,
                            const std::string& plugin_id, const std::string& snapshot_id,
                            const google::protobuf::Map<std::string, std::string>& secrets,
                            std::function<void(Status)> done);

}  // namespace drover::server
