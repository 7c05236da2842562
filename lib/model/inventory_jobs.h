// SPDX-License-Identifier: Apache-2.0
// Lists each job version of a node's inventory once, because many allocations can share a large job.
#pragma once

namespace drover::cluster {
class InventoryRequest;
}

namespace drover::model {

// Moves the jobs out of the request's allocations into its `jobs`. Drops those beyond 16 MiB in total.
void extract_inventory_jobs(cluster::InventoryRequest& request);

}  // namespace drover::model
