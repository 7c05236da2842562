// SPDX-License-Identifier: Apache-2.0
// What quotas allow and what is used of them, as `quota status` and `namespace status` show it.
#pragma once
#include <map>
#include <string>

#include "cli/framework/support.h"
#include "proto/model/quota.pb.h"

namespace drover::cli {

// By region; each is asked for its own.
struct QuotaUsages {
    std::map<std::string, model::QuotaUsage> found;
    std::map<std::string, std::string> failures;
};
QuotaUsages usages_of(api::Client& client, const model::QuotaSpec& quota);

// The section "Quota Limits". Returns the exit code: that of an error when a region did not answer.
int show_limits(Invocation& in, api::Client& client, const model::QuotaSpec& quota);

}  // namespace drover::cli
