// SPDX-License-Identifier: Apache-2.0
// Writes an imported state as the data directory of a cluster's first server.
#pragma once
#include "migrate/snapshot/import.h"

namespace drover::migrate {

// Creates `data_dir`/server, with that server as the only voter. The directory appears atomically, so the
// call can be killed and repeated. If the directory is in use, nothing changes: the call succeeds if it holds
// the same snapshot and no server has started on it, and fails otherwise. Returns whether it wrote the state.
Result<bool> write_data_dir(const Import& imported, const std::string& data_dir);

}  // namespace drover::migrate
