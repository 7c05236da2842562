// SPDX-License-Identifier: Apache-2.0
// Resolves a task's CDI devices, for the oci driver and for drover/cdi.h.
#pragma once
#include "cdi/spec.h"
#include "drover/types.h"

namespace drover::drivers {

// Also fails if an outdated specification names an NVIDIA GPU that is not the task's.
Result<cdi::Edits> task_cdi_edits(const sdk::TaskConfig& task);

}  // namespace drover::drivers
