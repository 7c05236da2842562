// SPDX-License-Identifier: Apache-2.0
// Limits the cron expressions and regular expressions of a submitted job or volume. Stored ones are not
// checked, so they keep working whatever they contain.
#pragma once
#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class HostVolume;

// InvalidArgument above a limit. Syntax errors are left to validation.
Status check_expression_budget(const Job& job);
Status check_expression_budget(const HostVolume& volume);

// True if the job has cron or regular expressions. With them, even a small job can be slow to validate.
bool has_expressions(const Job& job);

}  // namespace drover::model
