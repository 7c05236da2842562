// SPDX-License-Identifier: Apache-2.0
// Decides which machines the cluster refuses. A refusal needs a recorded removal, and no removal is ever
// undone, so a state that lags or was restored refuses no machine that the newest state accepts.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// From this feature level on, certificates name their machine and removals are recorded.

// Returns true if the certificates with this machine name (tls/machine_name.h) are revoked, in this region or
// a federated one.
bool is_revoked(const State& state, std::string_view machine_name);
// Returns true if the server with this Raft or etcd ID was removed and has not joined again.
bool is_removed_server(const State& state, std::string_view server_id);
// Decides by the machine name if the server has one, and otherwise by its ID.
bool is_removed_member(const State& state, std::string_view machine_name, std::string_view server_id);

// Returns the enrolled servers that may still use a certificate without a machine name.
std::vector<RowPtr<Machines>> unnamed_servers(const State& state);
// Checks a verified certificate. `local_server` means that the cluster CA issued it to a server of this
// region.
Status check_machine(const State& state, std::string_view machine_name, bool local_server);

// Adds the removals and the federation of `current` to `restored`, and deletes the machines that they revoke.
// Returns the IDs of those machines, whose nodes the caller must purge.
std::vector<std::string> carry_over_removals(const State& current, State& restored);

}  // namespace drover::server
