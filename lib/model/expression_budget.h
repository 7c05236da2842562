// SPDX-License-Identifier: Apache-2.0
// Limits the number and cost of the cron expressions and regular expressions in a submitted job or volume.
// Jobs and volumes that are already stored are not checked, so they keep working even above the limits.
#pragma once
#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class HostVolume;

// Returns InvalidArgument if the expressions exceed a limit. Does not report syntax errors; validation does.
Status check_expression_budget(const Job& job);
Status check_expression_budget(const HostVolume& volume);

// True if the job has cron or regular expressions. With them, even a small job can be slow to validate.
bool has_expressions(const Job& job);

}  // namespace drover::model
