// SPDX-License-Identifier: Apache-2.0
// Why a deployment or job that is followed does not get on: the first task that has failed, or that is part
// of an allocation that did not become healthy, with its event and the end of its log.
#pragma once
#include <string>
#include <vector>

#include "cli/framework/support.h"

namespace drover::cli {

// Lines to show, each behind `prefix`; empty as long as no task has failed.
std::string first_failure(Invocation& in, api::Client& client,
                          const std::vector<model::AllocationListStub>& allocs, std::string_view prefix);

}  // namespace drover::cli
