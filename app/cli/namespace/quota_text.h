// SPDX-License-Identifier: Apache-2.0
// Formats quota limits and usage for `quota status` and `namespace status`.
#pragma once
#include <map>
#include <string>

#include "cli/framework/support.h"
#include "proto/model/quota.pb.h"

namespace drover::cli {

// A quota's usage by region. Each region is queried separately.
struct QuotaUsages {
    std::map<std::string, model::QuotaUsage> found;
    std::map<std::string, Error> failures;
};
QuotaUsages usages_of(api::Client& client, const model::QuotaSpec& quota);

// Prints the "Quota Limits" section. Returns kExitError if a region did not respond.
int show_limits(Invocation& in, api::Client& client, const model::QuotaSpec& quota);

}  // namespace drover::cli
