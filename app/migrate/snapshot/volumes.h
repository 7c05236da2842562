// SPDX-License-Identifier: Apache-2.0
// Imports the links between allocations and volumes, which drover stores differently from Nomad. Call the
// functions in this order, after nodes, allocations and host volumes are imported.
#pragma once
#include "migrate/snapshot/import.h"

namespace drover::migrate {

// Imports a CSI volume with its claims, and derives its attachments from them.
Status import_csi_volume(Record& record, Import& to);

// Records in each allocation the CSI and dynamic host volumes that it uses, and leaves only static volumes
// in the nodes.
void assign_volumes(Import& to);

// Binds each sticky volume claim to an allocation name, where Nomad binds it to a task group. Without `api`,
// derives the claims from the allocations.
void import_sticky_claims(const std::optional<ApiData>& api, Import& to);

}  // namespace drover::migrate
